// A provider of OpenID Connect for tests. It prints its URL, and reads `provider.json` at each request:
// `people` has the claims of each subject, and `fault` says what is done to ID tokens.

import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

const [modules, redirect] = process.argv.slice(2);
const { default: Provider } = await import(`${modules}/oidc-provider/lib/index.js`);
const jose = await import(`${modules}/jose/dist/webapi/index.js`);
const settings = () => JSON.parse(readFileSync("provider.json"));

async function newKey(kid, alg) {
  const pair = await jose.generateKeyPair(alg, { extractable: true });
  const [secret, shown] = await Promise.all([pair.privateKey, pair.publicKey].map(jose.exportJWK));
  return { secret: { ...secret, kid, alg }, shown: { ...shown, kid, alg } };
}

const [first, second, stolen] = await Promise.all([
  newKey("first", "RS256"),
  newKey("second", "ES256"),
  newKey("first", "RS256"),
]);
const sign = (claims, { secret }) =>
  new jose.SignJWT(claims).setProtectedHeader({ alg: secret.alg, kid: secret.kid }).sign(secret);
const FAULTS = {
  expired: (claims) => sign({ ...claims, exp: claims.iat - 3600 }, first),
  forged: (claims) => sign(claims, stolen),
  unsigned: (claims) => new jose.UnsecuredJWT(claims).encode(),
  shared: (claims) => new jose.SignJWT(claims).setProtectedHeader({ alg: "HS256" }).sign(Buffer.from("sesame")),
  audience: (claims) => sign({ ...claims, aud: "other" }, first),
  party: (claims) => sign({ ...claims, aud: ["windlass", "other"], azp: "other" }, first),
  issuer: (claims) => sign({ ...claims, iss: "https://other.example" }, first),
  nonce: (claims) => sign({ ...claims, nonce: "other" }, first),
  rotated: (claims) => sign(claims, second),
};

const server = createServer();
await new Promise((listens) => server.listen(0, "127.0.0.1", listens));
const issuer = `http://127.0.0.1:${server.address().port}`;
const provider = new Provider(issuer, {
  clients: [
    {
      client_id: "windlass",
      client_secret: "sesame",
      redirect_uris: [redirect],
      grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
    },
  ],
  claims: { profile: ["preferred_username"], email: ["email", "email_verified"], groups: ["groups"] },
  cookies: { keys: ["cookies"] },
  features: { devInteractions: { enabled: false }, deviceFlow: { enabled: true } },
  findAccount: (_, sub) =>
    settings().people[sub] ? { accountId: sub, claims: () => ({ sub, ...settings().people[sub] }) } : undefined,
  issueRefreshToken: () => true,
  expiresWithSession: () => false,
  rotateRefreshToken: true,
  jwks: { keys: [first.secret] },
  pkce: { required: () => true },
  ttl: { AccessToken: 10 },
});

function grant(accountId, scope) {
  const granted = new provider.Grant({ accountId, clientId: "windlass" });
  granted.addOIDCScope(scope);
  return granted.save();
}

/** Its page for logins has no password. */
async function interact(ctx) {
  const { params } = await provider.interactionDetails(ctx.req, ctx.res);
  ctx.body = '<form method="post">Account <input aria-label="Account" name="account"><button>Continue</button></form>';
  if (ctx.method !== "POST") return;
  const accountId = new URLSearchParams(await text(ctx.req)).get("account");
  const result = { login: { accountId }, consent: { grantId: await grant(accountId, params.scope) } };
  ctx.status = 303;
  ctx.redirect(await provider.interactionResult(ctx.req, ctx.res, result));
}

/** Does what a person does with the code of a device. */
async function confirm(ctx) {
  const { code, account } = ctx.query;
  const device = await provider.DeviceCode.findByUserCode(code.replace("-", ""));
  const { scope } = device.params;
  await Object.assign(device, { accountId: account, scope, grantId: await grant(account, scope) }).save();
  ctx.body = "confirmed";
}

/** Accepts only the refresh token that was issued last, as Dex does for each person. */
let latest;
function keepOneToken(ctx) {
  const used = ctx.oidc.params.refresh_token;
  if (used && used !== latest) {
    ctx.status = 400;
    ctx.body = { error: "invalid_request" };
  } else if (ctx.body.refresh_token) {
    latest = ctx.body.refresh_token;
  }
}

provider.use(async (ctx, next) => {
  const { fault } = settings();
  if (fault === "away") ctx.throw(503);
  if (ctx.path.startsWith("/interaction/")) return interact(ctx);
  if (ctx.path === "/confirm") return confirm(ctx);
  await next();
  if (ctx.path === "/jwks" && fault === "rotated") ctx.body = { keys: [second.shown] };
  if (ctx.body?.user_code) ctx.body.interval = 1;
  if (ctx.path === "/token" && fault === "one-token") return keepOneToken(ctx);
  if (ctx.body?.id_token && fault) ctx.body.id_token = await FAULTS[fault](jose.decodeJwt(ctx.body.id_token));
});
server.on("request", provider.callback());
console.log(issuer);
