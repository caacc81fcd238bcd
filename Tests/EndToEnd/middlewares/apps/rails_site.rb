# Rails with redis-actionpack. See users.py for the paths.
require "logger"
require "rails"
require "action_controller/railtie"
require "redis-actionpack"
require File.expand_path("gate", File.dirname(__FILE__))

class Site < Rails::Application
  config.root = Dir.pwd
  config.eager_load = false
  config.secret_key_base = "test"
  config.logger = Logger.new($stderr, level: :warn)
  config.log_level = :warn
end
Site.instance.instance_eval(File.read("settings"))

class UsersController < ActionController::Base
  def form
    session["token"] = request.query_string
    head :ok
  end

  def login
    token = session["token"]
    reset_session
    session.update("user" => request.query_string, "count" => 0)
    render plain: token.to_s
  end

  def count
    return head :unauthorized unless session["user"]
    pass_gate
    render plain: "#{session["user"]} #{session["count"] += 1}"
  end

  def logout
    reset_session
    head :ok
  end
end
