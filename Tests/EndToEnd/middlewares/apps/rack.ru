# Rack with redis-rack. See users.py for the paths.
require "rack/session/redis"
require File.expand_path("gate", File.dirname(__FILE__))

instance_eval(File.read("settings"))
run(lambda do |env|
  request = Rack::Request.new(env)
  session = request.session
  case request.path
  when "/form"
    session["token"] = request.query_string
  when "/login"
    session.update("user" => request.query_string, "count" => 0)
    request.session_options[:renew] = true
    next [200, {}, [session["token"].to_s]]
  when "/logout"
    session.destroy
  else
    next [401, {}, []] unless session["user"]
    pass_gate
    next [200, {}, ["#{session["user"]} #{session["count"] += 1}"]]
  end
  [200, {}, []]
end)
