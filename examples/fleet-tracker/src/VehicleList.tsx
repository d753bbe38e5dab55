import { memo, type ReactNode, useState } from "react";
import type { Vehicle } from "./vehicles.ts";

const PAGE_SIZE = 100;

const Row = memo(function Row({ vehicle: { id, status, speed, charge, reported } }: { vehicle: Vehicle }): ReactNode {
  return (
    <tr>
      <td>{id}</td>
      <td><span className={`label ${status}`}>{status}</span></td>
      <td className="number">{speed} km/h</td>
      <td className="number">{charge}%</td>
      <td className="number muted time">{reported?.toLocaleTimeString("en-GB")}</td>
    </tr>
  );
});

export function VehicleList({ vehicles }: { vehicles: Vehicle[] }): ReactNode {
  const [search, setSearch] = useState("");
  const [requestedPage, setPage] = useState(0);
  const matches = vehicles.filter(({ id, status }) => `${id} ${status}`.toLowerCase().includes(search.toLowerCase()));
  const pages = Math.max(Math.ceil(matches.length / PAGE_SIZE), 1);
  const page = Math.min(requestedPage, pages - 1);

  function onSearch(text: string): void {
    setSearch(text);
    setPage(0);
  }

  return (
    <section className="card list">
      <input type="search" aria-label="Search" placeholder="Search by ID or status" value={search} onChange={(event) => onSearch(event.target.value)} />
      <div className="rows">
        <table aria-label="Vehicles">
          <thead>
            <tr>
              <th>Vehicle</th>
              <th>Status</th>
              <th className="number">Speed</th>
              <th className="number">Battery</th>
              <th className="number time">Reported</th>
            </tr>
          </thead>
          <tbody>
            {matches.slice(page * PAGE_SIZE, (page + 1) * PAGE_SIZE).map((vehicle) => <Row key={vehicle.id} vehicle={vehicle} />)}
          </tbody>
        </table>
      </div>
      <nav aria-label="Pages">
        <span className="muted">Page {page + 1} of {pages}</span>
        <button disabled={page === 0} onClick={() => setPage(page - 1)}>Previous</button>
        <button disabled={page === pages - 1} onClick={() => setPage(page + 1)}>Next</button>
      </nav>
    </section>
  );
}
