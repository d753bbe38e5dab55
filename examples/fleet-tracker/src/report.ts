/** The size of the simulated city, in blocks. */
export const BLOCKS = { x: 40, y: 30 };

export const STATUSES = ["driving", "parked", "charging"] as const;

/** The JSON payload of a vehicle's record. */
export interface Report {
  x: number;
  y: number;
  status: (typeof STATUSES)[number];
  /** In km/h. */
  speed: number;
  /** In percent. */
  charge: number;
}
