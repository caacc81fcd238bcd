# The Rails application, with Devise's login and its own controller for the logout.
require "logger"
require "active_model"
require "devise"
require File.expand_path("rails_site", File.dirname(__FILE__))

class ApplicationController < ActionController::Base; end
Site.initialize!

# Needs no database: the session has the name.
Account = Struct.new(:name) do
  include ActiveModel::Validations
  include ActiveModel::Validations::Callbacks
  extend Devise::Models
  devise

  def self.serialize_into_session(account) = [account.name]
  def self.serialize_from_session(name) = new(name)
end

class AccountsController < UsersController
  before_action(only: :count) { head :unauthorized unless account_signed_in? }

  def login
    sign_in Account.new(request.query_string)
    session.update("user" => current_account.name, "count" => 0)
    render plain: session["token"].to_s
  end
end

Site.routes.draw do
  devise_for :accounts
  devise_scope(:account) { get "logout", to: "devise/sessions#destroy" }
  %w[form login count].each { |action| get action, to: "accounts##{action}" }
end
run Site
