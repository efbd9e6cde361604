// The parts of the API's answers that the page reads. cluster/api/wire defines them and explains the fields.
declare namespace wire {
  type Labels = Record<string, string>;
  interface Reason { code: string; message: string }
  interface Source { file?: string; line?: number }
  interface SignOn { provider?: string }
  interface Grant { role: string; stack?: string }
  interface Login { status: string; choices?: Grant[]; ticket?: string }
  interface Session { name: string; role: string; stack?: string; expires?: string }

  interface Use {
    used: number; foreign: number; total: number; limit: number; ratio: number; reserved?: number; load?: number;
  }
  interface Pool {
    name?: string;
    path: string; shared?: boolean; size_mib: number; free_mib: number; promised_mib: number; written_mib: number;
    other_mib: number; limit_mib: number;
  }
  interface ThroughAPI {
    by: string; reason?: string;
  }
  interface Host {
    address: string; name: string; uri: string; zone?: string; labels?: Labels;
    mode: string; state: string; error?: string; last_seen?: string; failed_driver?: string; other_guests?: string[];
    spoke?: string;
    instances: number; vcpus: Use; memory_mib: Use; disk_mib: Use; pools?: Pool[]; disabled?: ThroughAPI;
    dedicated_cpus?: Use; huge_pages_mib?: Use;
    roll?: string; fencing?: Fencing; fence_devices?: FenceDevice[]; pool_problems?: PoolProblem[];
  }
  interface PoolProblem { path: string; problem: string }
  interface Fencing { stage: 'suspect' | 'fencing' | 'fenced' | 'returning'; waits?: string; steps: FenceStep[] }
  interface FenceStep { at: string; stage: string; evidence: string; by: string }
  interface FenceDevice { name: string; level?: number; state: string; since?: string; problem?: string }
  interface Instance {
    address: string; name: string; host?: string; host_name?: string; addresses?: string[];
    state: string; wanted: string; locked?: string; note?: string; outdated?: string[];
    flavor?: string; image?: string; vcpus: number; memory_mib: number; disk_mib: number; metadata?: Labels;
    networks?: string[]; pools?: string[]; boot_name?: string; replica?: Replica;
    owner?: 'api'; recorded_stop?: { by?: string; reason?: string; at: string };
  }
  interface Replica {
    host?: string; host_name?: string; at?: string; moving_to?: string; waits?: string; error?: string;
    full_copy?: ReplicaProgress; compared?: string; doubt?: string; compare_error?: string;
  }
  interface ReplicaProgress { step?: string; done: number; total: number }
  interface Disk {
    role: string; path: string; pool: string; pool_name?: string; shared?: boolean; volume?: string;
    size_mib: number; written_mib?: number;
  }
  interface InstanceDetail extends Instance {
    uuid?: string; zone?: string; group?: string; created?: string; source?: Source; block: string; count?: number;
    nics: { network: string; mac: string; ip?: string; ipv6?: string }[];
    security_groups?: string[]; security_rules?: string[]; closed?: boolean; open_nics?: string[];
    guest_addresses?: { ip: string; mac: string }[];
    disks: Disk[]; boot_volume?: string;
    snapshots: DiskSnapshot[];
    backups?: Backup[]; backups_omitted?: number;
  }
  interface DiskSnapshot {
    address: string; at: string; how: string; disks?: string; fewer?: boolean; backup?: boolean;
    message?: string; used_bytes?: number;
  }
  interface Backup {
    id: string; uuid: string; at: string; where: string; parent?: string; how: string; flaw?: string;
    why_full?: string;
    disks: { stored_bytes: number }[];
  }
  interface BackupSet {
    address: string; name?: string; gone?: boolean; backups: number; flawed?: number; snapshots?: number;
    stored_bytes: number; newest?: string; backup?: string; where?: string; due?: string; overdue?: boolean;
  }
  interface Volume {
    address: string; name: string; state: string; serial: string; instance?: string; host: string; host_name: string;
    shared?: boolean; path: string; size_mib: number;
  }
  interface Image {
    address: string; name: string; source?: string; format?: string; min_disk_mib?: number; min_memory_mib?: number;
  }
  interface Network {
    address: string; name: string; kind: string; device: string; vlan?: number;
    cidr?: string; gateway?: string; ipv6_cidr?: string; instances: number; assigned: number; assignable?: number;
  }
  interface TrashItem {
    id: string; address: string; guest?: string; what: string; host: string; host_name: string; shared?: boolean;
    bytes: number; since: string; expires: string; held?: boolean; back?: string; why?: string;
  }
  interface Member {
    id: string; address: string; voter: boolean; leader: boolean; healthy: boolean; problem?: string;
    last_contact_ms: number; applied_index: number; version?: string;
  }
  interface FleetUsage { usage: Record<string, Usage | undefined> }
  interface Usage {
    at: string; cpus?: number; memory_bytes?: number; resident_bytes?: number;
    disk_read_rate?: number; disk_write_rate?: number; network_in_rate?: number; network_out_rate?: number;
  }
  interface UsageHistory { step_seconds: number; points: Usage[] }

  interface PendingPlan {
    stack?: string;
    id: string; base: number; summary: string; why: string[] | null;
    at: string; by?: string; from?: string; commit?: string; message?: string;
  }
  interface Work {
    request: string; by?: string; reason: Reason; approved: string;
    total: number; pending: number; running: number; done: number; failed: number;
  }
  interface Drift { kind: string; address: string; message: string; since: string; policy: string }
  interface Attention {
    kind: string; severity: string; subject: string; detail?: string; problem: string; remedy: string;
  }
  interface Summary {
    fleet: string; mode: string; revision: number; last_event: number; drifts: number;
    waiting: PendingPlan[]; work: Work[];
    folder?: { path: string; good?: string; problem?: string; detail?: string[] }; unapplied?: boolean;
    attention?: Attention[]; attention_omitted?: number;
    keeping?: { cut_off?: string; drift: Drift[] };
  }
  interface Overview {
    cursor: string; full?: boolean; now: string;
    summary: Summary; hosts: Host[]; instances: Instance[]; removed?: string[];
  }

  interface Operation {
    id: string; action: string; kind?: string; name?: string; instance?: string; volume?: string; image?: string;
    snapshot?: string; from?: string; to?: string; phase: string; error?: string; forced?: boolean;
    reason: Reason; request?: string; approved: string; started?: string; ended?: string; upkeep?: boolean;
  }
  interface Operations { operations: Operation[]; total: number }
  interface Progress {
    operation: { id: string; phase: string }; step?: string; message?: string;
    done?: number; total?: number; remaining?: number; rate?: number; seconds_left?: number;
  }
  interface HistoryEvent {
    seq: number; at: string; kind: string; message: string;
    address?: string; by?: string; from?: string; request?: string;
  }
  interface History { events: HistoryEvent[]; newest: number; more?: boolean; omitted?: number }

  interface Attribute { name: string; old: string; new: string }
  interface Change {
    address: string; name?: string; action: string; verb?: string; facts?: { fills?: boolean };
    from?: string; to?: string; interrupts: boolean;
    reason: Reason; details?: string[]; attributes?: Attribute[];
    texts?: { name: string; lines: string[] }[]; weakens?: string[]; irreversible?: string; anew?: boolean;
  }
  interface Message {
    code: string; address?: string; summary: string; detail?: string[]; source?: Source; blocks?: boolean;
  }
  interface RankedHost {
    host: string; weight: number; parts?: { weigher: string; normalized: number; multiplier: number }[];
  }
  interface Placement {
    host?: string; candidates: number; ranked?: RankedHost[]; nearest?: { host: string; message: string };
    rejections?: {
      filter: string; hosts: number; cause?: string; example?: string; reasons?: { host: string; message: string }[];
    }[];
    note?: string;
  }
  interface Unplaced { address: string; reason: Reason; placement?: Placement }
  interface Survival {
    loss: string; checked: number; failing: string[]; bound: number; local: number; on_replica?: number;
  }
  interface FlavorCapacity { flavor: string; zone?: string; now: number; one_host_lost: number; worst_host?: string }
  interface Failover {
    host: string; name: string; obstacles?: string[]; total: number; back: number; waiting?: Record<string, number>;
  }
  interface Capacity {
    pool: string; flavors: FlavorCapacity[]; survival: Survival; warnings: Message[]; failover?: Failover[];
  }
  interface Plan {
    base: number; digest: string; text?: string; read_only?: string; survival?: Survival;
    changes: Change[]; unplaced: Unplaced[]; errors: Message[]; warnings: Message[];
    operations: unknown[]; cancel?: string[]; hosts: { address: string; name: string; reachable: boolean }[];
    summary: { interrupt: number; lost_disks: number; estimate_seconds?: number; unseen_hosts: number };
  }
  interface Ask {
    action: string; instance: string; hard?: boolean; cold?: boolean; name?: string; host?: string;
    snapshot?: string; all_disks?: boolean; disk?: string; record?: boolean; reason?: string;
  }
  interface PlanRequest { from?: { pending?: string; revision?: number }; options?: { asks: Ask[] } }
  interface Applied { request: string; revision: number; operations: unknown[] }
  interface Explanation {
    since?: string; change?: Change; unplaced?: Unplaced; placement?: Placement; messages?: Message[];
    placed?: { at: string; placement?: Placement }; names: Record<string, string>;
  }
  interface WhatIfRequest {
    address: string; mode?: string; count?: number; state?: string; size?: WhatIfSize; new?: WhatIfNew;
  }
  interface WhatIfSize { flavor?: string; vcpus?: number; memory_mib?: number; disk_mib?: number }
  interface WhatIfNew { image?: string; network?: string; keypair?: string; pool?: string }
  interface Choice { address: string; kind: string; vcpus?: number; memory_mib?: number; disk_mib?: number }
  interface Choices { choices: Choice[] }
  interface WhatIf {
    certainty: string; plan?: Plan; patch?: string; command?: string; notes: string[];
    edits: { text: string; instruction: string }[];
  }

  interface Revision {
    number: number; base: number; at: string; by?: string; message?: string; commit?: string;
    stack?: string; in_force?: boolean; owner?: 'api'; provenance?: Provenance;
  }
  interface Provenance { subject?: string; author?: string; over?: string }
  interface BlockDiff { address: string; change: string; attributes?: Attribute[] }
  interface SpecText { text: string; offset: number; lines: number; next?: number }
}
