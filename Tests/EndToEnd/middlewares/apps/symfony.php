<?php
// Symfony's HttpFoundation with its RedisSessionHandler. See users.py for the paths.

use Symfony\Component\HttpFoundation\Session\Session;
use Symfony\Component\HttpFoundation\Session\Storage\NativeSessionStorage;

require 'Symfony/Component/HttpFoundation/autoload.php';
require __DIR__ . '/gate.php';

eval(file_get_contents('settings'));
$session = new Session(new NativeSessionStorage([], $handler));
$session->start();
[$path, $query] = explode('?', $_SERVER['REQUEST_URI'] . '?');
if ($path === '/form') {
    $session->set('token', $query);
} elseif ($path === '/login') {
    $token = $session->get('token');
    $session->migrate(true);
    $session->replace(['user' => $query, 'count' => 0]);
    $session->save();
    echo $token;
} elseif ($path === '/logout') {
    $session->invalidate();
} elseif ($session->has('user')) {
    pass_gate();
    $session->set('count', $session->get('count') + 1);
    $text = "{$session->get('user')} {$session->get('count')}";
    $session->save();
    echo $text;
} else {
    http_response_code(401);
}
