# shellcheck shell=bash
# scripts/prove middlewares [short | NAME...] [PHASE...] [--install] [--json]
#
# Runs real session middlewares with the settings in docs/guides/middlewares.md, and checks that page's tables.
# Each logs in, updates, locks if it has locks, logs out and logs in again: on a redis-server, and on three nodes
# behind the proxy.
#
#   django django-redis flask pyramid cherrypy    from PyPI, into the build directory
#   flask-login django-sentinel                   likewise
#   phpredis phpredis-locking symfony laravel     from Debian
#   mediawiki                                     likewise
#   redis-rack rails devise                       from Debian; RUBYLIB can name another version of the gem redis
#   oauth2-proxy gitea                            from conda-forge, into the build directory, with micromamba
#   express                                       skipped unless NODE_PATH has express, express-session, connect-redis,
#                                                 redis and passport
#
# Middlewares without a package there are replayed: their commands go to each node and to a redis-server, and the
# replies must be equal.
#
#   spring spring-indexed aspnet-8 aspnet-9 aspnet-keys authelia magento redisson connect-redis
#   neighbors                                     locks, rate limits and caches with names like those of sessions
#
# The phases:
#
#   replay     the replays
#   race       a slow request saves its session after the logout, and then the same browser logs in again: on a redis-server,
#              and on three nodes, where only gitea has a rule. Without the guide's settings for outages it runs at a node, and
#              through the proxy with the leader killed between logout and save; with them, through the proxy.
#              django, django-redis, flask-login, express and laravel also run docs/guides/log-out-everywhere.md: the list of
#              devices, logouts with a slow request, "remember me", acting as another user, older logins and errors.
#              Last, a page and a logout meet a cluster without a majority, and one without any node. There, an async
#              view of Django must fail or wait.
#   crashes    each node is killed in turn under twelve users per application, and then frozen, cut off and slowed while half
#              of them log out. After each fault it is restarted. No request may fail, no other user be logged out, and no
#              acknowledged update or logout be undone. It needs root, for a network of its own.
#   upgrade    the same holds while nodes of the last release are upgraded in turn, and the level is raised. Then
#              a login from before runs the race. That release is built from git, or in HOLDFAST_RELEASED_BIN.
#   spread     the replays and the race on four nodes with three replicas and a spread database
#
# Without names or phases it runs all, which takes most of an hour. These ports of 127.0.0.1 must be free: 16379,
# 16380, 17101 to 17504, and 18000 to 18020.
#
#   short      django-sentinel, pyramid, phpredis-locking and all replays, without upgrade and spread, and with one kill in all
#   --install  only installs
#   --json     one object on standard output
#
# Exit codes: 0 all that ran passed, 1 one failed (its logs are kept), 64 wrong arguments.

real=(django django-redis django-sentinel flask flask-login pyramid cherrypy phpredis phpredis-locking symfony laravel
    redis-rack rails devise express oauth2-proxy gitea mediawiki)
replayed=(spring spring-indexed aspnet-8 aspnet-9 aspnet-keys authelia magento redisson connect-redis neighbors)
default_phases=(replay race crashes upgrade spread)
names=() phases=() options=() only_install=''
for argument in "$@"; do
    case $argument in
        --install) only_install=1 ;;
        --json) options+=(--json) ;;
        short)
            names+=(django-sentinel pyramid phpredis-locking "${replayed[@]}")
            options+=(--short) default_phases=(replay race crashes)
            ;;
        replay | race | crashes | upgrade | spread) phases+=("$argument") ;;
        *)
            printf '%s\n' "${real[@]}" "${replayed[@]}" | grep -xF -- "$argument" >/dev/null \
                || wrong "unknown argument '$argument'"
            names+=("$argument")
            ;;
    esac
done
named=${#names[@]}
[ "$named" -gt 0 ] || names=("${real[@]}" "${replayed[@]}")
[ ${#phases[@]} -gt 0 ] || phases=("${default_phases[@]}")
options+=(--phases "${phases[@]}")

debian=(nftables redis-server) pypi=() conda=()
for name in "${names[@]}"; do
    case $name in
        django) pypi+=('Django>=5.2,<6' 'django-hijack>=3.7,<4') ;;
        django-redis) pypi+=('Django>=5.2,<6' 'django-redis>=7,<8' 'django-hijack>=3.7,<4') ;;
        django-sentinel) pypi+=('Django>=5.2,<6' 'django-redis>=7,<8') ;;
        flask) pypi+=('Flask-Session>=0.8,<1') ;;
        flask-login) pypi+=('Flask-Session>=0.8,<1' 'Flask-Login>=0.6,<1') ;;
        pyramid) pypi+=('pyramid>=2.1,<3' 'pyramid_session_redis>=1.8,<2') ;;
        cherrypy) pypi+=('CherryPy>=18,<19' cherrys) ;;
        phpredis*) debian+=(php-cli php-redis) ;;
        symfony) debian+=(php-cli php-redis php-symfony-http-foundation) ;;
        laravel) debian+=(php-cli php-redis php-sqlite3 php-laravel-framework) ;;
        mediawiki) debian+=(php-cli php-redis php-sqlite3 mediawiki) ;;
        redis-rack) debian+=(puma ruby-redis-rack) ;;
        rails) debian+=(puma ruby-railties ruby-redis-actionpack) ;;
        devise) debian+=(puma ruby-railties ruby-redis-actionpack ruby-activemodel ruby-devise) ;;
        express)
            if ! node -e 'process.argv.slice(1).forEach(require)' express express-session connect-redis redis passport 2>/dev/null; then
                advice="set NODE_PATH to a node_modules with express, express-session, connect-redis, redis and passport"
                [ "$named" -eq 0 ] || die "express is missing: $advice"
                say "skipping express: $advice"
                options+=(--skip express)
            fi
            ;;
        oauth2-proxy) debian+=(openssl) conda+=("$name") ;;
        gitea) conda+=("$name") ;;
    esac
done
mapfile -t debian < <(printf '%s\n' "${debian[@]}" | sort -u)
need "${debian[@]}"
[ ${#pypi[@]} -eq 0 ] || need_pypi gunicorn 'redis>=8,<9' "${pypi[@]}"
for name in "${conda[@]}"; do
    [ -x "$TOOLS/$name/bin/$name" ] || install_conda "$TOOLS/$name" "$name"
done
[ -z "$only_install" ] || exit 0
if [[ " ${phases[*]} " = *" upgrade "* ]]; then
    released=$(released_programs) || die "the phase upgrade needs the last release"
    options+=(--released "$released")
fi

if [[ " ${phases[*]} " = *" crashes "* && " ${options[*]} " != *" --short "* ]]; then
    [ "$(id -u)" -eq 0 ] || die "the phase crashes needs root; name the other phases, or 'short'"
    launch --apart "$BIN" "$TOOLS" "${names[@]}" "${options[@]}" --own-network
fi
launch "$BIN" "$TOOLS" "${names[@]}" "${options[@]}"
