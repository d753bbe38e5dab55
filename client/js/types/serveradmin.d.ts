/** A broker or relay that has not confirmed a sign-out. It applies the sign-out when it reaches the other brokers again. */
export interface Unconfirmed {
    kind: "broker" | "relay";
    name: string;
    reason: string;
}
export interface SignOutResult {
    unconfirmed: Unconfirmed[];
}
