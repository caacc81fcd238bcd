<?php
// PHP's own sessions with the handler of phpredis. See users.py for the paths.

require __DIR__ . '/gate.php';

eval(file_get_contents('settings'));
session_start();
[$path, $query] = explode('?', $_SERVER['REQUEST_URI'] . '?');
if ($path === '/form') {
    $_SESSION['token'] = $query;
} elseif ($path === '/login') {
    $token = $_SESSION['token'] ?? '';
    session_regenerate_id(true);
    $_SESSION = ['user' => $query, 'count' => 0];
    session_write_close();
    echo $token;
} elseif ($path === '/logout') {
    session_destroy();
} elseif (isset($_SESSION['user'])) {
    pass_gate();
    usleep($query === 'slow' ? 50000 : 0);
    $_SESSION['count']++;
    session_write_close();
    echo "{$_SESSION['user']} {$_SESSION['count']}";
} else {
    http_response_code(401);
}
