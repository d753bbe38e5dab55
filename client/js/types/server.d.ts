import { type SignOutResult } from "./serveradmin.js";
import { type Permissions } from "./serverpermissions.js";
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
/** Mints and revokes the tokens of one tenant. It holds the signing key, so never use it in a page. */
export declare class TokenIssuer {
    #private;
    constructor(options: TokenIssuerOptions);
    /** Returns a token with the given permissions. It contacts no broker. */
    mint(options: MintOptions): Promise<string>;
    /** Revokes every token of a login session, and ends their subscriptions. The user's other sessions continue. */
    signOut(login: Session): Promise<SignOutResult>;
    /** Revokes one token that this issuer's key has signed. Other tokens of its session stay valid. */
    revoke(token: string): Promise<SignOutResult>;
}
