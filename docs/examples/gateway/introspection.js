// Asks a node about a bearer token, for introspection-nginx.conf.

function digest(request) {
    return require("crypto").createHash("sha256").update(request.headersIn.Authorization || "").digest("hex");
}

function refuse(request, challenge) {
    request.headersOut["WWW-Authenticate"] = challenge;
    request.return(401);
}

async function check(request) {
    const bearer = /^(?:Bearer|DPoP) +([\x21-\x7e]+)$/i.exec(request.headersIn.Authorization || "");
    if (!bearer) return refuse(request, "Bearer");
    const body = "token=" + encodeURIComponent(bearer[1]);
    const reply = await request.subrequest("/v1/oauth/introspect", { method: "POST", body });
    if (reply.status !== 200) return request.return(503);
    const token = JSON.parse(reply.responseText);
    // A subject that is not UTF-8 has no 'sub'.
    if (!token.active || !token.sub) return refuse(request, 'Bearer error="invalid_token"');
    request.headersOut["X-Session-Subject"] = encodeURIComponent(token.sub);
    // nginx keeps a reply until the end of the second that is named here.
    request.headersOut["X-Accel-Expires"] = "@" + (token.exp - 1);
    request.return(204);
}

export default { digest, check };
