# Rack with redis-rack. See users.py for the paths.
require "rack/session/redis"

instance_eval(File.read("settings"))
run(lambda do |env|
  request = Rack::Request.new(env)
  session = request.session
  case request.path
  when "/login"
    session.update("user" => request.query_string, "count" => 0)
    request.session_options[:renew] = true
  when "/logout"
    session.destroy
  else
    next [401, {}, []] unless session["user"]
    next [200, {}, ["#{session["user"]} #{session["count"] += 1}"]]
  end
  [200, {}, []]
end)
