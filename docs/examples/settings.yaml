# For 'holdfast apply': see docs/operations/apply.md.
policies:
  mobile: {preset: mobile}
  # An unused session ends after 26 minutes at the earliest, and after 31 at the latest.
  web: {idle: 26m, touch: 5m, ttl: 12h, max-evict: 10, count-own: true}

apps:
  blog: {databases: [1], max-memory: 128MiB}

# Create each password file with: (umask 077; openssl rand -hex 32 > NAME.password)
users:
  admin: {role: operator, password-file: admin.password}
  blog-web: {role: app, app: blog, password-file: blog-web.password}
