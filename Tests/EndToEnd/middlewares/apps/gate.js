// Holds a request for as long as the test wants. See User.held_request in users.py.
const fs = require("fs");
const { setTimeout: sleep } = require("timers/promises");

exports.passGate = async () => {
  if (!fs.existsSync("hold")) return;
  fs.renameSync("hold", "held");
  while (fs.existsSync("held")) await sleep(50);
};
