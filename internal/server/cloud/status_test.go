package cloud

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestStatus(t *testing.T) {
	resized := &state.Instance{Kept: &state.Kept{}}
	for name, c := range map[string]struct {
		server          Server
		status, vmState string
	}{
		"new":        {Server{Task: TaskSpawn}, "BUILD", "building"},
		"running":    {Server{Power: spec.Running}, "ACTIVE", "active"},
		"stopping":   {Server{Power: spec.Running, Task: TaskStop}, "ACTIVE", "active"},
		"stopped":    {Server{Power: spec.Stopped}, "SHUTOFF", "stopped"},
		"paused":     {Server{Power: spec.Paused}, "PAUSED", "paused"},
		"suspended":  {Server{Power: spec.Suspended}, "SUSPENDED", "suspended"},
		"rescued":    {Server{Power: spec.Rescued}, "RESCUE", "rescued"},
		"shelved":    {Server{Power: spec.Shelved}, "SHELVED_OFFLOADED", "shelved_offloaded"},
		"rebooting":  {Server{Power: spec.Running, Task: TaskReboot}, "REBOOT", "active"},
		"resetting":  {Server{Power: spec.Running, Task: TaskRebootHard}, "HARD_REBOOT", "active"},
		"rebuilding": {Server{Power: spec.Stopped, Task: TaskRebuild}, "REBUILD", "stopped"},
		"migrating":  {Server{Power: spec.Paused, Task: TaskMigrate}, "MIGRATING", "paused"},
		"resizing":   {Server{Power: spec.Running, Have: resized, Task: TaskResize}, "RESIZE", "active"},
		"resized":    {Server{Power: spec.Running, Have: resized}, "VERIFY_RESIZE", "resized"},
		"reverting":  {Server{Have: resized, Task: TaskRevert}, "REVERT_RESIZE", "resized"},
		"failed":     {Server{Have: resized, Task: TaskReboot, Fault: &state.Fault{}}, "ERROR", "error"},
	} {
		if status, vmState := c.server.Status(), c.server.VMState(); status != c.status || vmState != c.vmState {
			t.Errorf("%s: %s and %s, want %s and %s", name, status, vmState, c.status, c.vmState)
		}
	}
}

// The record says that the guest runs, and its host has reported a crash.
func TestPowerAndTask(t *testing.T) {
	type op = state.Operation
	seen := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		op          *op
		change      *state.Change
		unreachable bool
		power       spec.Power
		task        Task
	}{
		"idle":         {power: spec.Stopped},
		"unreachable":  {unreachable: true, power: spec.Running},
		"fresh report": {op: &op{Phase: state.Done, Ended: seen.Add(-time.Second)}, power: spec.Stopped},
		"stale report": {op: &op{Phase: state.Done, Ended: seen.Add(time.Second)}, power: spec.Running},
		"live move":    {op: &op{Action: state.Migrate}, power: spec.Running, task: TaskMigrate},
		"cold move":    {op: &op{Action: state.Migrate, Kind: state.Cold}, power: spec.Running, task: TaskResize},
		"unshelve":     {op: &op{Action: state.Create, Kind: state.Unshelve}, power: spec.Shelved, task: TaskUnshelve},
		"scheduled":    {change: &state.Change{Task: "scheduling"}, task: TaskSpawn},
		"update":       {change: &state.Change{Task: "updating"}, power: spec.Stopped},
		"client's stop": {
			change: &state.Change{Task: "powering-off", Was: spec.Running}, power: spec.Running, task: TaskStop,
		},
	} {
		host := &observed.Host{
			Reachable: !c.unreachable, LastSeen: seen,
			Domains: []observed.Domain{{UUID: "u", Power: observed.PowerCrashed}},
		}
		v := &View{
			Observed: &observed.Fleet{Hosts: map[spec.Address]*observed.Host{"host.a": host}},
		}
		if c.op != nil {
			c.op.Instance = "instance.a"
			v.State.Operations = v.State.Operations.With(c.op.ID, c.op)
		}
		s := &Server{
			Address: "instance.a", Object: &state.Object{Change: c.change},
			Have: &state.Instance{UUID: "u", Host: "host.a", Phase: state.Active},
		}
		if v.setStatus(s); s.Power != c.power || s.Task != c.task {
			t.Errorf("%s: %q and %q, want %q and %q", name, s.Power, s.Task, c.power, c.task)
		}
	}
}

func TestFault(t *testing.T) {
	built := &state.Instance{Phase: state.Active}
	failed := func(task Task) *state.Object {
		return &state.Object{Fault: &state.Fault{Task: string(task), Message: "Full"}}
	}
	unplaced := &state.Object{Fault: &state.Fault{Code: plan.CodeNoValidHost, Message: "Full"}}
	for name, c := range map[string]struct {
		server Server
		want   string // part of the message, or empty for no fault
	}{
		"healthy":        {Server{Have: built}, ""},
		"scheduling":     {Server{Task: TaskSchedule}, ""},
		"failed resize":  {Server{Have: built, Object: failed(TaskResize)}, ""},
		"failed rebuild": {Server{Have: built, Object: failed(TaskRebuild)}, "Full."},
		"failed build":   {Server{Object: failed(TaskSpawn)}, "Full."},
		"no host":        {Server{Object: unplaced}, "No valid host was found. Full."},
		"frozen":         {Server{Have: &state.Instance{Phase: state.Frozen, Why: "on two hosts"}}, "on two hosts"},
		"only declared":  {Server{}, "novaplan plan"},
	} {
		got := faultOf(&c.server, nil)
		if (got == nil) != (c.want == "") || got != nil && !strings.Contains(got.Message, c.want) {
			t.Errorf("%s: %+v, want %q", name, got, c.want)
		}
	}
}
