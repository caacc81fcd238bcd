# Rails with redis-actionpack. See users.py for the paths.
require "logger"
require "rails"
require "action_controller/railtie"
require "redis-actionpack"

class Site < Rails::Application
  config.root = Dir.pwd
  config.eager_load = false
  config.secret_key_base = "test"
  config.logger = Logger.new($stderr, level: :warn)
  config.log_level = :warn
end
Site.instance.instance_eval(File.read("settings"))

class UsersController < ActionController::Base
  def login
    reset_session
    session.update("user" => request.query_string, "count" => 0)
    head :ok
  end

  def count
    return head :unauthorized unless session["user"]
    render plain: "#{session["user"]} #{session["count"] += 1}"
  end

  def logout
    reset_session
    head :ok
  end
end

Site.initialize!
Site.routes.draw { %w[login count logout].each { |action| get action, to: "users##{action}" } }
run Site
