# Holds a request for as long as the test wants. See User.held_request in users.py.
def pass_gate
  return unless File.exist?("hold")
  File.rename("hold", "held")
  sleep 0.05 while File.exist?("held")
end
