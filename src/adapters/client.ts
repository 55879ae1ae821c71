/** The adapters for client commands. The full list loads 500 more files, and doubles the startup time. */
export { AgentClient } from "./http/agent-client.ts";
export { surveyZoneFile, type ZoneFileSurvey } from "./survey/zone-file.ts";
export { operatorConnector } from "./system/operator.ts";
