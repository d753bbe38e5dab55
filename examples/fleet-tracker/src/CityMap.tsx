import { type ReactNode, useLayoutEffect, useRef } from "react";
import { BLOCKS, STATUSES } from "./report.ts";
import type { Vehicle } from "./vehicles.ts";

const BLOCK_PIXELS = 30;
const WIDTH = BLOCKS.x * BLOCK_PIXELS;
const HEIGHT = BLOCKS.y * BLOCK_PIXELS;

function draw(canvas: HTMLCanvasElement, vehicles: Vehicle[]): void {
  const context = canvas.getContext("2d")!;
  const style = getComputedStyle(canvas);
  const radius = vehicles.length > 1000 ? 3 : 5;
  context.clearRect(0, 0, WIDTH, HEIGHT);
  for (const status of STATUSES) {
    context.fillStyle = style.getPropertyValue(`--${status}`);
    for (const { x, y } of vehicles.filter((vehicle) => vehicle.status === status)) {
      context.beginPath();
      context.arc(x * BLOCK_PIXELS, y * BLOCK_PIXELS, radius, 0, 2 * Math.PI);
      context.fill();
    }
  }
}

export function CityMap({ vehicles }: { vehicles: Vehicle[] }): ReactNode {
  const canvas = useRef<HTMLCanvasElement>(null);
  // A layout effect runs before the browser paints, so no frame has the previous user's vehicles.
  useLayoutEffect(() => draw(canvas.current!, vehicles), [vehicles]);
  const streets = { backgroundSize: `${100 / BLOCKS.x}% ${100 / BLOCKS.y}%` };
  return (
    <section className="card map">
      <canvas ref={canvas} width={WIDTH} height={HEIGHT} style={streets} role="img" aria-label="Positions of the vehicles" />
    </section>
  );
}
