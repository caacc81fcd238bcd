<?php
// Sets Laravel up as a new project is, with the guide's settings as its .env.

require 'Illuminate/autoload.php';
require __DIR__ . '/gate.php';

$env = parse_ini_file('settings');
$server = ['host' => $env['REDIS_HOST'], 'port' => $env['REDIS_PORT']];
$app = new Illuminate\Foundation\Application(getcwd());
$app->instance('config', new Illuminate\Config\Repository([
    'app' => ['key' => str_repeat('k', 32), 'cipher' => 'AES-256-CBC'],
    'session' => [
        'driver' => $env['SESSION_DRIVER'], 'encrypt' => $env['SESSION_ENCRYPT'] ?? false, 'lifetime' => 120,
        'expire_on_close' => false, 'lottery' => [0, 1], 'cookie' => 'laravel-session', 'path' => '/', 'domain' => null,
        'secure' => null,
    ],
    'cache' => [
        'default' => 'redis',
        'stores' => ['redis' => ['driver' => 'redis', 'connection' => 'cache', 'lock_connection' => 'default']],
        'prefix' => 'laravel-cache-',
    ],
    'database' => [
        'default' => 'sqlite',
        'connections' => ['sqlite' => ['driver' => 'sqlite', 'database' => '../users.db']],
        'redis' => [
            'client' => 'phpredis',
            'options' => ['prefix' => 'laravel-database-'],
            'default' => $server + ['database' => 0],
            'cache' => $server + ['database' => 1],
        ],
    ],
    'auth' => [
        'defaults' => ['guard' => 'web'],
        'guards' => ['web' => ['driver' => 'session', 'provider' => 'users']],
        'providers' => ['users' => ['driver' => 'database', 'table' => 'users']],
    ],
]));
foreach (['Redis', 'Cache', 'Session', 'Auth', 'Cookie', 'Database', 'Encryption'] as $part) {
    $app->register("Illuminate\\$part\\{$part}ServiceProvider");
}
$app->register(Illuminate\Hashing\HashServiceProvider::class);
$_SERVER['REMOTE_ADDR'] = $_SERVER['HTTP_X_FORWARDED_FOR'] ?? $_SERVER['REMOTE_ADDR'];
$app->instance('request', $request = Illuminate\Http\Request::capture());
