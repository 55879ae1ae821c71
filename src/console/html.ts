/** Markup as tagged templates. Values become text and attributes, never markup. */
import htmOfNpm from "htm";
import { type ComponentChildren, h, type VNode } from "preact";

export type Content = ComponentChildren;

/** The package's types describe another module format than the one that browsers get. */
const htm = htmOfNpm as unknown as { bind(create: typeof h): typeof html };

export const html: (strings: TemplateStringsArray, ...values: unknown[]) => VNode = htm.bind(h);
