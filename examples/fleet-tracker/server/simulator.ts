// Publishes the reports of simulated vehicles. Each key is CUSTOMER/VEHICLE, and a tombstone retires a vehicle.

import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "@felix/client";
import { BLOCKS, type Report } from "../src/report.ts";
import { issuer, setting } from "./settings.ts";

interface Vehicle extends Report {
  key: string;
  customer: string;
  /** The unit vector of its direction. */
  heading: [number, number];
}

const FLEETS = { acme: 5000, borealis: 400 };
const REPORTS_PER_TICK = 100;
const TICK_MS = 200;

const token = () => issuer.mint({ subject: "simulator", publish: "vehicles" });
const stream = new Client({ url: setting("FELIX_HTTP_URL"), tenant: "dev", token }).stream("vehicles");
/** The payload that each key still has to publish, or null for a tombstone. */
const unsent = new Map<string, string | null>();
let serial = 0;

const randomInt = (limit: number): number => Math.floor(Math.random() * limit);
const round = (value: number): number => Math.round(value * 100) / 100;
/** Returns a coordinate that is more likely near the centre. */
const nearCentre = (blocks: number): number => ((Math.random() + Math.random() + Math.random()) / 3) * blocks;

function report({ key, x, y, status, speed, charge }: Vehicle): void {
  unsent.set(key, JSON.stringify({ x: round(x), y: round(y), status, speed, charge: Math.round(charge) } satisfies Report));
}

function commission(customer: string): Vehicle {
  const key = `${customer}/${customer.slice(0, 2).toUpperCase()}-${String(++serial).padStart(5, "0")}`;
  const vehicle: Vehicle = { key, customer, x: nearCentre(BLOCKS.x), y: nearCentre(BLOCKS.y), heading: [0, 0], status: "parked", speed: 0, charge: 8 + randomInt(92) };
  turn(vehicle);
  advance(vehicle);
  return vehicle;
}

/** Moves a vehicle to the nearest street of a random direction. */
function turn(vehicle: Vehicle): void {
  const sign = Math.random() < 0.5 ? -1 : 1;
  if (Math.random() < 0.5) {
    vehicle.y = Math.round(vehicle.y);
    vehicle.heading = [sign, 0];
  } else {
    vehicle.x = Math.round(vehicle.x);
    vehicle.heading = [0, sign];
  }
}

function advance(vehicle: Vehicle): void {
  const needsCharge = vehicle.charge < (vehicle.status === "charging" ? 95 : 15);
  const activity = Math.random() < 0.75 ? "driving" : "parked";
  vehicle.status = needsCharge ? "charging" : activity;
  vehicle.speed = vehicle.status === "driving" ? 15 + randomInt(50) : 0;
  vehicle.charge += needsCharge ? 5 : -vehicle.speed / 50;
  if (vehicle.speed > 0 && Math.random() < 0.2) {
    turn(vehicle);
  }
  vehicle.x = Math.min(Math.max(vehicle.x + (vehicle.heading[0] * vehicle.speed) / 100, 0), BLOCKS.x);
  vehicle.y = Math.min(Math.max(vehicle.y + (vehicle.heading[1] * vehicle.speed) / 100, 0), BLOCKS.y);
  report(vehicle);
}

/** Publishes the unsent reports. A failed one stays for the next call, unless a newer report replaces it. */
async function flush(): Promise<void> {
  const results = await Promise.allSettled(
    [...unsent].map(async ([key, payload]) => {
      await stream.publish(payload ?? "", { key, tombstone: payload === null });
      unsent.delete(key);
    }),
  );
  const failed = results.find((result) => result.status === "rejected");
  if (failed) {
    console.warn(`publish ${unsent.size} reports: ${String(failed.reason)}`);
  }
}

const vehicles = Object.entries(FLEETS).flatMap(([customer, size]) => Array.from({ length: size }, () => commission(customer)));
for (;;) {
  await flush();
  await sleep(TICK_MS);
  for (let i = 0; i < REPORTS_PER_TICK; i++) {
    const index = randomInt(vehicles.length);
    const vehicle = vehicles[index]!;
    if (Math.random() < 0.001) {
      unsent.set(vehicle.key, null);
      vehicles[index] = commission(vehicle.customer);
    } else {
      advance(vehicle);
    }
  }
}
