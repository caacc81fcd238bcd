# The settings of the backend for phones, for 'holdfast apply'.
policies:
  mobile: {preset: mobile}
