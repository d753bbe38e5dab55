import type { ReactNode } from "react";

export function SignIn({ onSignIn }: { onSignIn: (user: string) => void }): ReactNode {
  return (
    <section className="card sign-in">
      <h1>Sign in</h1>
      <p className="muted">Each demo account belongs to another customer, and can read only that customer's vehicles.</p>
      <button onClick={() => onSignIn("ann")}>
        <strong>ann</strong> <span className="muted">Acme Freight</span>
      </button>
      <button onClick={() => onSignIn("bob")}>
        <strong>bob</strong> <span className="muted">Borealis Couriers</span>
      </button>
    </section>
  );
}
