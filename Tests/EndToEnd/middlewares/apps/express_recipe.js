// Express with the login and logout of Passport. See recipe.py for the paths.
const fs = require("fs");
const passport = require("passport");
const { passGate } = require("./gate");

const app = require("express")();
app.set("trust proxy", true);
const [settings, recipe] = ["settings", "recipe"].map((file) => fs.readFileSync(file, "utf8"));
const code = recipe ? settings.replace(/^app\.use.*\n/m, "") + recipe : settings;
new Function("require", "app", "secret", code)(require, app, "test");
passport.serializeUser((user, done) => done(null, user.id));
passport.deserializeUser((id, done) => done(null, { id }));
app.use(passport.session());

const query = (request) => request.url.split("?")[1];
const reply = (response, next, text) => (error) => (error ? next(error) : response.send(text));

app.get("/form", (request, response) => {
  request.session.token = query(request);
  response.send();
});
app.get("/login", (request, response, next) => request.login({ id: query(request) }, reply(response, next, request.session.token)));
app.get("/count", async ({ session, user }, response) => {
  if (!user) return response.sendStatus(401);
  await passGate();
  session.count = (session.count ?? 0) + 1;
  response.send(`${user.id} ${session.count}`);
});
app.get("/handle", ({ session }, response) => response.send(session.handle ?? "none"));
app.get("/new_id", (request, response, next) => request.login(request.user, { keepSessionInfo: true }, reply(response, next)));
app.get("/logout", (request, response, next) => request.logout(reply(response, next)));
app.listen(Number(process.argv[2]), "127.0.0.1");
