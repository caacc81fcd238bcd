<?php
// Symfony's HttpFoundation with its RedisSessionHandler. See users.py for the paths.

use Symfony\Component\HttpFoundation\Session\Session;
use Symfony\Component\HttpFoundation\Session\Storage\NativeSessionStorage;

require 'Symfony/Component/HttpFoundation/autoload.php';

eval(file_get_contents('settings'));
$session = new Session(new NativeSessionStorage([], $handler));
$session->start();
[$path, $query] = explode('?', $_SERVER['REQUEST_URI'] . '?');
if ($path === '/login') {
    $session->migrate(true);
    $session->replace(['user' => $query, 'count' => 0]);
} elseif ($path === '/logout') {
    $session->invalidate();
} elseif ($session->has('user')) {
    $session->set('count', $session->get('count') + 1);
    $text = "{$session->get('user')} {$session->get('count')}";
    $session->save();
    echo $text;
} else {
    http_response_code(401);
}
