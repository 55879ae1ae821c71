/** Colours output on a terminal. Node honours NO_COLOR and FORCE_COLOR. */
import { styleText } from "node:util";

export type Colour = "red" | "yellow" | "green" | "blue" | "bold" | "dim";
export type Paint = (colour: Colour, text: string) => string;

export const plain: Paint = (_colour, text) => text;

export function paintFor(stream: NodeJS.WritableStream): Paint {
  return (colour, text) => styleText(colour, text, { stream });
}
