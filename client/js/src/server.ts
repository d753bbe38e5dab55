// The entry point @felix/client/server, with which an application's backend mints and revokes its users' tokens.

import { base64url, compactVerify, decodeJwt, exportJWK, importJWK, importPKCS8, SignJWT } from "jose";
import { checkOptions } from "./options.js";
import { Admin, type SignOutResult } from "./serveradmin.js";
import { checkName, PERMISSION_OPTIONS, type Permissions, permissionsOf, requireText } from "./serverpermissions.js";

export type { SignOutResult, Unconfirmed } from "./serveradmin.js";
export type { CacheGrant, Permissions, StreamGrant } from "./serverpermissions.js";

export interface TokenIssuerOptions {
  /** The content of the tenant's private key file, from `felix token keygen` or `felix serve --dev`. */
  key: string | Uint8Array;
  tenant: string;
  /** The URL of the admin API, or one for each broker. Only `signOut` and `revoke` need it. */
  admin?: string | readonly string[];
  /** How long each token is valid. Defaults to 900. */
  lifetimeSeconds?: number;
  /** Sends the requests to the admin API. Defaults to the global `fetch`. */
  fetch?: typeof fetch;
}

export interface MintOptions extends Permissions {
  /** The user's name. */
  subject: string;
  /** The ID of the user's login session, which `signOut` needs. The token contains only its hash. */
  session?: string;
}

export interface Session {
  subject: string;
  session: string;
}

const ALGORITHM = "EdDSA";
const MAX_LIFETIME_SECONDS = 366 * 24 * 3600;
/** Brokers cannot revoke a longer subject. */
const MAX_SUBJECT_BYTES = 512;
/** The subject of the short-lived tokens with which the issuer calls the admin API. */
const ADMIN_SUBJECT = "felix-token-issuer";
const ADMIN_TOKEN_SECONDS = 60;
/** Brokers refuse to revoke these subjects. */
const RESERVED_SUBJECT = /^(system:serviceaccount:|felix:\/\/)/;

/** Mints and revokes the tokens of one tenant. It holds the signing key, so never use it in a page. */
export class TokenIssuer {
  readonly #pem: string;
  readonly #tenant: string;
  readonly #lifetimeSeconds: number;
  readonly #admin: Admin;
  #key: Promise<CryptoKey> | undefined;

  constructor(options: TokenIssuerOptions) {
    checkOptions(options, "key tenant admin lifetimeSeconds fetch");
    const { key, tenant, admin = [], lifetimeSeconds = 900 } = options;
    if (!Number.isInteger(lifetimeSeconds) || lifetimeSeconds < 1 || lifetimeSeconds > MAX_LIFETIME_SECONDS) {
      throw new RangeError(`lifetimeSeconds must be a whole number from 1 to ${MAX_LIFETIME_SECONDS}`);
    }
    this.#pem = pemOf(key);
    this.#tenant = checkName("tenant", tenant);
    this.#lifetimeSeconds = lifetimeSeconds;
    const adminToken = (): Promise<string> => this.#sign({ sub: ADMIN_SUBJECT, perms: [`tenant.manage:tenant:${tenant}`] }, ADMIN_TOKEN_SECONDS);
    this.#admin = new Admin(typeof admin === "string" ? [admin] : admin, adminToken, options.fetch ?? fetch);
  }

  /** Returns a token with the given permissions. It contacts no broker. */
  async mint(options: MintOptions): Promise<string> {
    checkOptions(options, `subject session ${PERMISSION_OPTIONS}`);
    const sub = checkSubject(options.subject);
    const perms = permissionsOf(this.#tenant, options);
    // A session that is undefined by mistake would give a token that survives its sign-out.
    const sid = "session" in options ? await sessionId(options.session) : undefined;
    return this.#sign({ sub, sid, perms }, this.#lifetimeSeconds);
  }

  /** Revokes every token of a login session, and ends their subscriptions. The user's other sessions continue. */
  async signOut(login: Session): Promise<SignOutResult> {
    const subject = checkSubject(login.subject);
    const id = await sessionId(login.session);
    return this.#admin.signOut({ tenant: this.#tenant, subject, id, expires: new Date(Date.now() + this.#lifetimeSeconds * 1000) });
  }

  /** Revokes one token that this issuer's key has signed. Other tokens of its session stay valid. */
  async revoke(token: string): Promise<SignOutResult> {
    const { kty, crv, x } = await exportJWK(await this.#signingKey());
    try {
      await compactVerify(token, await importJWK({ kty, crv, x }, ALGORITHM));
    } catch (cause) {
      throw new TypeError("revoke: the token is not a JWT that this issuer's key has signed", { cause });
    }
    const { tid, sub, jti, exp } = decodeJwt(token);
    if (tid !== this.#tenant) {
      throw new TypeError(`revoke: the token is not for the tenant ${this.#tenant}`);
    }
    if (!sub || !jti || !exp) {
      throw new TypeError("revoke: the token lacks the claim sub, jti or exp; revoke its subject with 'felix token revoke'");
    }
    return this.#admin.signOut({ tenant: this.#tenant, subject: sub, id: jti, expires: new Date(exp * 1000) });
  }

  async #sign(claims: { sub: string; sid?: string; perms: string[] }, seconds: number): Promise<string> {
    const key = await this.#signingKey();
    const now = Math.floor(Date.now() / 1000);
    return new SignJWT({ ...claims, tid: this.#tenant })
      .setProtectedHeader({ alg: ALGORITHM, typ: "JWT" })
      .setIssuer("felix-auth")
      .setAudience("felix-broker")
      .setJti(crypto.randomUUID())
      .setIssuedAt(now)
      .setExpirationTime(now + seconds)
      .sign(key);
  }

  #signingKey(): Promise<CryptoKey> {
    this.#key ??= importPKCS8(this.#pem, ALGORITHM, { extractable: true }).catch((cause: unknown) => {
      throw new TypeError("key is not an Ed25519 private key; create one with 'felix token keygen'", { cause });
    });
    return this.#key;
  }
}

function pemOf(key: unknown): string {
  const text = key instanceof Uint8Array ? new TextDecoder().decode(key) : key;
  if (typeof text !== "string" || !text.trim().startsWith("-----BEGIN PRIVATE KEY-----")) {
    throw new TypeError('key must be the content of a private key file, such as readFileSync("data/dev/key.pem")');
  }
  return text.trim();
}

function checkSubject(value: unknown): string {
  const subject = requireText("subject", value);
  if (new TextEncoder().encode(subject).length > MAX_SUBJECT_BYTES) {
    throw new RangeError(`subject must have at most ${MAX_SUBJECT_BYTES} bytes`);
  }
  if (RESERVED_SUBJECT.test(subject) || subject === ADMIN_SUBJECT) { // a ban of the latter would stop all sign-outs
    throw new RangeError(`subject ${JSON.stringify(subject)} is reserved; use the user's ID, or add a prefix to it`);
  }
  return subject;
}

/** Returns the sid claim. It is a hash, because a session's ID is often the secret in its cookie, and pages can read tokens. */
async function sessionId(session: unknown): Promise<string> {
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(`felix-session:${requireText("session", session)}`));
  return base64url.encode(new Uint8Array(hash, 0, 16));
}
