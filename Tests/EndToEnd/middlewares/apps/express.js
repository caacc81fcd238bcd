// Express with express-session and connect-redis. See users.py for the paths.
const fs = require("fs");
const { passGate } = require("./gate");

const app = require("express")();
new Function("require", "app", "secret", fs.readFileSync("settings", "utf8"))(require, app, "test");

const query = (request) => request.url.split("?")[1];
const reply = (response, text) => (error) => response.status(error ? 500 : 200).send(text);

app.get("/form", (request, response) => {
  request.session.token = query(request);
  request.session.save(reply(response));
});
app.get("/login", (request, response, next) => {
  const { token } = request.session;
  request.session.regenerate((error) => {
    if (error) return next(error);
    Object.assign(request.session, { user: query(request), count: 0 }).save(reply(response, token));
  });
});
app.get("/count", async ({ session }, response) => {
  if (!session.user) return response.sendStatus(401);
  await passGate();
  session.count += 1;
  session.save(reply(response, `${session.user} ${session.count}`));
});
app.get("/logout", (request, response) => request.session.destroy(reply(response)));
app.listen(Number(process.argv[2]), "127.0.0.1");
