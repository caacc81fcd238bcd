<?php
// Laravel's router and session middleware, with a route that blocks. See users.py and recipe.py for the paths.

use Illuminate\Http\Request;
use Illuminate\Http\Response;
use Illuminate\Session\Middleware\StartSession;
use Symfony\Component\HttpKernel\Exception\HttpException;

require 'Illuminate/autoload.php';
require __DIR__ . '/gate.php';

$app = new Illuminate\Foundation\Application(getcwd());
$app->instance('config', new Illuminate\Config\Repository([
    'session' => ['lifetime' => 120, 'expire_on_close' => false, 'lottery' => [0, 1], 'cookie' => 'id', 'path' => '/', 'domain' => null],
    'auth' => [
        'defaults' => ['guard' => 'web'],
        'guards' => ['web' => ['driver' => 'session', 'provider' => 'users']],
        'providers' => ['users' => ['driver' => 'eloquent', 'model' => 'User']],
    ],
]));
eval(file_get_contents('settings'));
$app->register(Illuminate\Redis\RedisServiceProvider::class);
$app->register(Illuminate\Cache\CacheServiceProvider::class);
$app->register(Illuminate\Session\SessionServiceProvider::class);
$app->register(Illuminate\Auth\AuthServiceProvider::class);
$app->register(Illuminate\Cookie\CookieServiceProvider::class);
$app->register(Illuminate\Hashing\HashServiceProvider::class);
$_SERVER['REMOTE_ADDR'] = $_SERVER['HTTP_X_FORWARDED_FOR'] ?? $_SERVER['REMOTE_ADDR'];
$app->instance('request', $request = Request::capture());
define('USER', auth()->guard()->getName());

function log_in(Request $request)
{
    $request->session()->regenerate(true);
    $request->session()->put([USER => $request->server('QUERY_STRING'), 'count' => 0]);
    return $request->session()->get('token');
}

$middleware = array_filter([StartSession::class, ReplaceEndedSession::class, NativeSession::class], 'class_exists');
$app['router']->middleware($middleware)->group(function ($router) {
    $router->get('/form', function (Request $request) {
        $request->session()->put('token', $request->server('QUERY_STRING'));
    });
    $router->get('/login', fn (Request $request) => log_in($request));
    $router->get('/count', function (Request $request) {
        $session = $request->session();
        pass_gate();
        usleep($request->has('slow') ? 50000 : 0);
        return $session->has(USER) ? "{$session->get(USER)} {$session->increment('count')}" : new Response('', 401);
    })->block();
    $router->get('/logout', function (Request $request) {
        $request->session()->invalidate();
    });
    $router->get('/native_login', function (Request $request) {
        log_in($request);
        NativeSession::start($request);
    });
    $router->get('/native_logout', function (Request $request) {
        NativeSession::end($request);
        $request->session()->forget(USER);
    });
    $router->get('/slow', function (Request $request) {
        pass_gate();
        if ($request->has('new_id')) {
            $request->session()->regenerate(true);
        }
    });
    $router->get('/everywhere', function (Request $request) {
        NativeSession::send('SESSION', 'REVOKEALL', $request->session()->get(USER));
    });
});
try {
    $app['router']->dispatch($request)->send();
} catch (HttpException $error) {
    http_response_code($error->getStatusCode());
}
