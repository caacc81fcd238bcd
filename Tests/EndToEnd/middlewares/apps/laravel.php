<?php
// Laravel's router and session middleware, with a route that blocks. See users.py for the paths.

use Illuminate\Http\Request;
use Illuminate\Http\Response;
use Illuminate\Session\Middleware\StartSession;

require 'Illuminate/autoload.php';
require __DIR__ . '/gate.php';

$app = new Illuminate\Foundation\Application(getcwd());
$app->instance('config', new Illuminate\Config\Repository([
    'session' => ['lifetime' => 120, 'expire_on_close' => false, 'lottery' => [0, 1], 'cookie' => 'id', 'path' => '/', 'domain' => null],
]));
eval(file_get_contents('settings'));
$app->register(Illuminate\Redis\RedisServiceProvider::class);
$app->register(Illuminate\Cache\CacheServiceProvider::class);
$app->register(Illuminate\Session\SessionServiceProvider::class);
$app->instance('request', $request = Request::capture());

$app['router']->middleware([StartSession::class, ReplaceEndedSession::class])->group(function ($router) {
    $router->get('/form', function (Request $request) {
        $request->session()->put('token', $request->server('QUERY_STRING'));
    });
    $router->get('/login', function (Request $request) {
        $request->session()->regenerate(true);
        $request->session()->put(['user' => $request->server('QUERY_STRING'), 'count' => 0]);
        return $request->session()->get('token');
    });
    $router->get('/count', function (Request $request) {
        $session = $request->session();
        pass_gate();
        usleep($request->has('slow') ? 50000 : 0);
        return $session->has('user') ? "{$session->get('user')} {$session->increment('count')}" : new Response('', 401);
    })->block();
    $router->get('/logout', function (Request $request) {
        $request->session()->invalidate();
    });
});
$app['router']->dispatch($request)->send();
