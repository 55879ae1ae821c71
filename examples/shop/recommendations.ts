/** The recommendations service. It has no data store, and the storefront works without it. */
import { serve } from "./server.ts";

serve(() => ({ status: 200, body: ["tea", "biscuits"] }));
