// SPDX-License-Identifier: Apache-2.0
// The responses that the page reads (fleet-api(7)), and the page's own interfaces. Only tsc reads this file.

import type { Child } from "./core/dom.js";
import type { Resource } from "./core/resource.js";

export type Params = Record<string, string | number | string[] | undefined>;
export type Tone = "bad" | "warn" | "busy" | "good" | "idle";

export interface Route {
  section: string;
  name: string;
  params: URLSearchParams;
}

export interface Session {
  allowChanges: boolean;
  version: string;
  endpoint: string;
}

export interface Context {
  route: Route;
  session: Session;
  redraw(): void;
}

export interface Screen {
  /** The parameters of GET /overview. */
  query: Params;
  /** What the screen shows besides the overview. */
  resources?(overview: Overview): Resource<unknown>[];
  view(overview: Overview): Child;
}

/** A part of a unit's screen. */
export interface Tab {
  resources(unit: Unit): Resource<unknown>[];
  view(unit: Unit, instances: Instance[]): Child;
}

/** A part of an application's screen. */
export interface ApplicationTab {
  resources(overview: Overview): Resource<unknown>[];
  view(overview: Overview, application: Application): Child;
}

/** Something that has a machine. */
export interface Placed {
  machineID?: string;
  hostname?: string;
}

export interface StateCount {
  state: string;
  count: number;
}

export interface Overview {
  version: string;
  unchanged?: boolean;
  now: number;
  index: number;
  settled: boolean;
  errors: number;
  warnings: number;
  leftOut: number;
  causeCount?: number;
  leader?: Placed;
  voters: number;
  votersAway: number;
  machineCount: number;
  machinesReady: number;
  unitCount: number;
  unitStates: StateCount[];
  matching: number;
  wanted: number;
  active: number;
  problems: Problem[];
  rollouts?: Rollout[];
  applications?: Application[];
  applicationCount?: number;
  machines?: Machine[];
  units?: Unit[];
  instances?: Instance[];
}

export interface Application {
  id: string;
  name: string;
  directory: string;
  state: string;
  reason: string;
  wanted: number;
  active: number;
  instances: StateCount[];
  addOn?: string;
  urls: PublishedURL[];
  notices?: Notice[];
}

export interface ApplicationStatus extends Application {
  site?: string;
  release?: Release;
  lastGoodRelease?: Release;
  restorePoint?: RestorePoint;
  services: { unit: string; hosts: string[]; built?: boolean }[];
  data: Mirror[];
  problems?: Problem[];
}

export interface Survival {
  verdict: string;
  summary?: string;
  losses?: { machineID: string; name: string; reason: string }[];
}

export interface PublishedURL {
  url: string;
  service: string;
  state: string;
  certificate: string;
  reason?: string;
  verdict?: string;
  why?: string;
}

export interface Notice {
  topic: string;
  state: string;
  text: string;
  lastGood: number;
}

export interface RestorePoint {
  id: number;
  applicationName: string;
  release: number;
  phase: string;
  outcome: string;
  open: boolean;
  doing?: string;
  stopped?: number;
  expires?: number;
  parts?: { hostname: string }[];
}

export interface Release {
  application: string;
  number: number;
  created: number;
  user: string;
  login: string;
  commit: string;
  dirty: boolean;
  message: string;
  tag: string;
  verdict: string;
  reason: string;
  undoneBy?: number;
  undoes?: number;
  returnsTo?: number;
  restorePoint?: RestorePoint;
  units: { name: string; change: string; revision: number }[];
}

export interface Rollback {
  result: string;
  reason?: string;
  newest: number;
  undoes?: number;
  returnsTo: number;
  releaseNumber?: number;
  restorePoint?: RestorePoint;
  aborts?: boolean;
  units: { name: string; fromRevision: number; toRevision: number }[];
  left: { text: string }[];
  warnings: string[];
}

export interface Problem extends Placed {
  cause?: string;
  kind: string;
  severity: string;
  unit: string;
  since: number;
  summary: string;
  reason: string;
  advice: string;
  affectedCount: number;
  affectedUnits: string[];
  /** Of site-down: the first URL that is down, and all of them. */
  url?: string;
  parts?: string[];
}

export interface Machine {
  id: string;
  hostname: string;
  primaryIP?: string;
  version?: string;
  state: string;
  availability: string;
  role: string;
  rebootRequired: boolean;
  metadata?: Record<string, string>;
  memory?: number;
  reservedMemory?: number;
  cpuPercent?: number;
  reservedCpuPercent?: number;
  instances: StateCount[];
}

export interface Unit extends Placed {
  name: string;
  template?: string;
  applicationID?: string;
  application?: string;
  description?: string;
  labels?: Record<string, string>;
  state: string;
  reason?: string;
  instances: StateCount[];
  instanceCount: number;
  wanted: number;
  active: number;
  restarts: number;
  image?: string;
  imageDigest?: string;
  release?: string;
  global?: boolean;
  job?: boolean;
  replicas?: number;
  revision?: number;
  canRollBack?: boolean;
  rollout?: Rollout;
}

export interface Instance extends Placed {
  name: string;
  state: string;
  reason?: string;
  copies: Copy[];
}

export interface Copy extends Placed {
  copy?: string;
  systemdActiveState: string;
  systemdSubState: string;
  revision?: number;
  restarts?: number;
}

export interface Revision {
  revision: number;
  state: string;
  reason: string;
  user: string;
  message: string;
  created: number | null;
  changed: number | null;
  failed?: (Placed & { name: string })[];
  image?: string;
  imageDigest?: string;
  release?: string;
  releaseNumber?: number;
  login?: string;
  commit?: string;
  dirty?: boolean;
}

export interface Rollout extends Revision {
  name: string;
  instances: number | null;
  updated: number | null;
  healthyInstances: number | null;
  waitsFor: string;
  failed: (Placed & { name: string })[];
  canRollBack: boolean;
}

export interface Explanation {
  name: string;
  reason?: string;
  rollout?: string;
  machines?: (Placed & { reason: string; wanted?: boolean; units: number; reservedPercent?: number })[];
}

export interface Usage {
  machineID: string;
  error?: string;
  usedMemory?: number;
  usedCpuPercent?: number;
  diskPath?: string;
  diskSize?: number;
  diskFree?: number;
  units?: { name: string; reservedMemory?: number; usedMemory?: number; usedCpuPercent?: number; dataSize?: number }[];
}

export interface ClusterEvent extends Placed {
  number: number;
  at: number;
  kind: string;
  severity: string;
  problem?: string;
  unit?: string;
  user?: string;
  reason?: string;
}

export interface Reboots {
  state: string;
  reboots: (Placed & { state: string; reason: string; since: number })[];
}

export interface Run extends Placed {
  name: string;
  run: number | null;
  result: string;
  reason: string;
  begin: number | null;
  end: number | null;
}

export interface Timer extends Placed {
  name: string;
  activates: string;
  next: number | null;
  last: number | null;
  result: string;
  reason: string;
}

export interface Port {
  name: string;
  port: number;
  protocol: string;
}

export interface Service {
  name: string;
  dnsName: string;
  address: string;
  ports: Port[];
  units: string[];
  instances: (Placed & { unit: string; addresses: string[]; ports: Port[]; leaving: boolean })[];
}

/** A text, bytes that are no printable text, a repeated field, or a value that was too long. */
export type JournalValue = string | number[] | (string | number[])[] | null | undefined;

export interface JournalPage {
  entries?: Record<string, JournalValue>[];
  machines?: (Placed & { error?: string })[];
  notAsked?: (Placed & { error?: string })[];
  machinesLeftOut?: number;
  unitsLeftOut?: unknown;
  followed?: string[];
  cursor?: string;
  askedUsec?: number;
}

export interface PlanEntry {
  unit: string;
  to: string;
  reason: string;
  failover?: boolean;
}

export interface Mirror {
  unit: string;
  home: string;
  homeID: string;
  mirror: string;
  mirrorID: string;
  state: string;
  hasCopy: boolean;
  copyUnknown?: boolean;
  ageSeconds: number | null;
  failover: string;
  lossSeconds: number | null;
  reason: string;
  fault: string;
  /** Only in an application's status. */
  notices?: Notice[];
}

export interface Mirrors {
  mirrors?: Mirror[];
  nextPageToken?: string;
}

export interface Plan {
  ok: boolean;
  brake: boolean;
  moves: PlanEntry[];
  unplaced: PlanEntry[];
  down: PlanEntry[];
  replicated?: PlanEntry[];
  counts: { moves: number; unplaced: number; waiting: number; unknown: number };
  voters: { count: number; remaining: number; majority: boolean };
  unreserved: { overfilled: Placed[] };
  /** From the overview, for their host names. */
  machines: Machine[];
}

/** What charts are about. Without an application or a machine: the whole cluster. */
export interface Scope {
  application?: Application;
  /** Only for the whole cluster. */
  hasProxies?: boolean;
  machineID?: string;
}

export interface Period {
  from: number;
  to: number;
  step: number;
  /** Such as "day" for the last day; "": a fixed period. */
  range: string;
}

/** An item of a result of Prometheus. */
export interface Series {
  metric: Record<string, string>;
  values?: [number, string][];
  value?: [number, string];
}

export interface ChartLine {
  name: string;
  href?: string;
  unit?: string;
  /** By the end of their step. */
  values: Map<number, number>;
  peak: number;
}

export interface Chart {
  title: string;
  caption: string;
  /** The axis reaches 'least' or more, and ends near a power of 'base'. */
  scale: { least: number; base: number; format(value: number): string };
  /** The highest peak first. */
  lines: ChartLine[];
  total?: number;
}

export interface Mark extends ClusterEvent {
  tone: Tone;
  text: string;
  /** It connects the mark with its item in the list. */
  label?: number;
}
