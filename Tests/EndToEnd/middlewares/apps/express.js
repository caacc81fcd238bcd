// Express with express-session and connect-redis. See users.py and recipe.py for the paths.
const fs = require("fs");
const { setTimeout: sleep } = require("timers/promises");

const app = require("express")();
app.set("trust proxy", true);
const settings = `${fs.readFileSync("settings", "utf8")}
return typeof startNative === "undefined" ? {} : { send, startNative, endNative };`;
const { send, startNative, endNative } = new Function("require", "app", "secret", settings)(require, app, "test");

const query = (request) => request.url.split("?")[1];
const reply = (response, text) => (error) => response.status(error ? 500 : 200).send(text);

async function passGate() {
  if (!fs.existsSync("hold")) return;
  fs.renameSync("hold", "held");
  while (fs.existsSync("held")) await sleep(50);
}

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
app.get("/native_login", (request, response, next) => {
  request.session.regenerate((error) => {
    if (error) return next(error);
    Object.assign(request.session, { user: query(request), count: 0 });
    startNative(request).then(() => request.session.save(reply(response)), next);
  });
});
app.get("/native_logout", (request, response, next) => {
  endNative(request).then(() => Object.assign(request.session, { user: undefined }).save(reply(response)), next);
});
app.get("/slow", async (request, response, next) => {
  const { user, count, holdfast } = request.session;
  const save = () => Object.assign(request.session, { user, count: count + 1, holdfast }).save(reply(response));
  await passGate();
  if (query(request) !== "new_id") return save();
  request.session.regenerate((error) => (error ? next(error) : save()));
});
app.get("/everywhere", (request, response, next) => {
  send("SESSION", "REVOKEALL", request.session.user).then(() => response.end(), next);
});
app.listen(Number(process.argv[2]), "127.0.0.1");
