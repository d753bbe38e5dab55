import type { ReactNode } from "react";
import { Fleet } from "./Fleet.tsx";
import { useSession } from "./session.ts";
import { SignIn } from "./SignIn.tsx";

export function App(): ReactNode {
  const { account, failure, signIn, signOut, refresh } = useSession();
  return (
    <>
      <header>
        <span className="brand">Fleet tracker</span>
        {account && (
          <>
            <span className="muted">Signed in as {account.user}</span>
            <button onClick={signOut}>Sign out</button>
          </>
        )}
      </header>
      <main>
        {failure && <p role="alert">Cannot reach the backend. {failure}</p>}
        {account === null && <SignIn onSignIn={signIn} />}
        {account && <Fleet account={account} onSessionChange={refresh} />}
      </main>
    </>
  );
}
