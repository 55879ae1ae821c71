/** Colours output on a terminal. Node honours NO_COLOR and FORCE_COLOR. */

import { styleText } from "node:util";
import { ownSequences } from "../../host/terminal.ts";

export type Colour = "red" | "yellow" | "green" | "blue" | "bold" | "dim";
export type Paint = (colour: Colour, text: string) => string;

export const plain: Paint = (_colour, text) => text;

export function paintFor(stream: NodeJS.WritableStream): Paint {
  return (colour, text) => {
    const [on = "", off = ""] = ownSequences(styleText(colour, "|", { stream }), stream).split("|");
    // A nested colour ends with the same sequence, after which this one continues.
    return off === "" ? text : on + text.replaceAll(off, off + on) + off;
  };
}
