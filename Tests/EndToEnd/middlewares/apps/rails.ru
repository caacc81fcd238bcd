# The Rails application, with its own login and logout.
require File.expand_path("rails_site", File.dirname(__FILE__))

Site.initialize!
Site.routes.draw { %w[form login count logout].each { |action| get action, to: "users##{action}" } }
run Site
