import { FelixError } from "@felix/client";
import { useTable } from "@felix/client/react";
import { type ReactNode, useEffect, useMemo } from "react";
import { CityMap } from "./CityMap.tsx";
import { felix } from "./felix.ts";
import { STATUSES } from "./report.ts";
import type { Account } from "./session.ts";
import { VehicleList } from "./VehicleList.tsx";
import { vehiclesOf } from "./vehicles.ts";

interface Props {
  account: Account;
  onSessionChange: () => void;
}

export function Fleet({ account, onSessionChange }: Props): ReactNode {
  const { user, customer, company } = account;
  const { records, synced, error, lastError } = useTable(felix.stream("vehicles"), { user, keyPrefix: `${customer}/`, interval: 250 });
  const vehicles = useMemo(() => vehiclesOf(records), [records]);

  // The table is already empty after a sign-out or another user's sign-in in another tab. The rest of the page follows.
  const sessionChanged = error instanceof FelixError && ["signed_out", "user_changed"].includes(error.code);
  useEffect(() => {
    if (sessionChanged) {
      onSessionChange();
    }
  }, [sessionChanged, onSessionChange]);

  // If the same user has signed in again meanwhile, `user` does not change, and a new token reopens the table.
  useEffect(() => {
    if (sessionChanged) {
      felix.renewToken().catch(console.warn);
    }
  }, [sessionChanged, account]);

  const problem = sessionChanged ? undefined : (error ?? lastError);
  const waiting = records.size > 0 ? "Reconnecting" : "Loading";
  const notLive = error ? "Stopped" : waiting;
  return (
    <>
      <div className="title">
        <h1>{company}</h1>
        <span role="status" className={synced ? "badge live" : "badge"}>{synced ? "Live" : notLive}</span>
      </div>
      {problem && <p role="alert">The vehicles are not current: {problem.message}</p>}
      <dl className="totals">
        <Total label="vehicles" count={vehicles.length} />
        {STATUSES.map((status) => <Total key={status} label={status} count={vehicles.filter((vehicle) => vehicle.status === status).length} />)}
      </dl>
      <div className="panels" aria-busy={!synced}>
        <CityMap vehicles={vehicles} />
        <VehicleList key={user} vehicles={vehicles} />
      </div>
    </>
  );
}

function Total({ label, count }: { label: string; count: number }): ReactNode {
  return (
    <div className="card">
      <dt className={`label ${label}`}>{label}</dt>
      <dd>{count.toLocaleString("en")}</dd>
    </div>
  );
}
