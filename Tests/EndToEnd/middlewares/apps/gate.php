<?php
// Holds a request for as long as the test wants. See User.held_request in users.py.

function pass_gate(): void
{
    if (file_exists('hold') && rename('hold', 'held')) {
        while (file_exists('held')) {
            usleep(50000);
        }
    }
}
