<?php
// Laravel with its own login and logout. See recipe.py for the paths.

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Cookie\Middleware\AddQueuedCookiesToResponse;
use Illuminate\Cookie\Middleware\EncryptCookies;
use Illuminate\Http\Response;
use Illuminate\Session\Middleware\StartSession;

require __DIR__ . '/laravel_site.php';

// With a handler, as in every project, an exception becomes a response, and the outer middlewares continue.
$app->instance(ExceptionHandler::class, new class {
    public function report($error) { error_log($error); }
    public function render() { return new Response('', 500); }
});
$app->register(new class($app) extends Illuminate\Support\ServiceProvider {
    public function register() { eval(file_get_contents('recipe')); }
});
touch('../users.db');
$app['db']->statement('CREATE TABLE IF NOT EXISTS users (id INTEGER PRIMARY KEY, password TEXT, remember_token TEXT)');

function log_in(bool $remember = false)
{
    app('db')->table('users')->insertOrIgnore(['id' => $_SERVER['QUERY_STRING'], 'password' => 'hash']);
    auth()->loginUsingId($_SERVER['QUERY_STRING'], $remember);
    return session('token');
}

$app['router']->middleware([EncryptCookies::class, AddQueuedCookiesToResponse::class, StartSession::class])->group(function ($router) {
    $router->get('/form', fn () => session(['token' => $_SERVER['QUERY_STRING']]));
    $router->get('/login', fn () => log_in());
    $router->get('/remember', fn () => log_in(true));
    // Stores the same field as laravel-impersonate, which has no package here.
    $router->get('/act', function () {
        session(['impersonated_by' => auth()->id()]);
        log_in();
    });
    $router->get('/count', function () {
        if (!auth()->check()) {
            return new Response('', 401);
        }
        pass_gate();
        return auth()->id() . ' ' . session()->increment('count');
    });
    $router->get('/handle', fn () => session('handle'));
    $router->get('/new_id', function () {
        session()->regenerate(true);
    });
    $router->get('/logout', function () {
        auth()->logout();
        session()->invalidate();
        session()->regenerateToken();
    });
});
$app['router']->dispatch($request)->send();
