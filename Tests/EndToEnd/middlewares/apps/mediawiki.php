<?php
// MediaWiki's sessions, logins and logouts. All users share one account. See users.py for the paths.

require __DIR__ . '/gate.php';

[$page, $query] = explode('?', $_SERVER['REQUEST_URI'] . '?');
define('MW_CONFIG_FILE', getcwd() . '/LocalSettings.php');
define('MW_ENTRY_POINT', 'index');
require '/usr/share/mediawiki/includes/WebStart.php';

$context = RequestContext::getMain();
$session = $context->getRequest()->getSession();
$reply = '';
if ($page === '/form') {
    $session->persist();
    $session->set('token', $query);
} elseif ($page === '/login') {
    $reply = $session->get('token', '');
    $delay = $session->delaySave();
    $session->resetId();
    $session->setUser(User::newFromName('Alice'));
    $session->persist();
    $session->set('name', $query);
    $session->set('count', 0);
    Wikimedia\ScopedCallback::consume($delay);
} elseif ($page === '/logout') {
    $context->getUser()->logout();
} elseif ($context->getUser()->isRegistered() && $session->exists('name')) {
    pass_gate();
    $session->set('count', $session->get('count') + 1);
    $reply = "{$session->get('name')} {$session->get('count')}";
} else {
    http_response_code(401);
}
$session->save();
echo $reply;
