<?php
// Laravel's router and session middleware, with a route that blocks. See users.py for the paths.

use Illuminate\Http\Request;
use Illuminate\Http\Response;
use Illuminate\Session\Middleware\StartSession;

require __DIR__ . '/laravel_site.php';

$app['router']->middleware(StartSession::class)->group(function ($router) {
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
