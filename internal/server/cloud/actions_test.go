package cloud

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestTransitions(t *testing.T) {
	all := []Transition{
		Start, Stop, Pause, Unpause, Suspend, Resume, Shelve, Unshelve, rescue, Unrescue, resize, rebuild,
	}
	const ofStopped = "start shelve rescue resize rebuild"
	for name, c := range map[string]struct {
		server  Server
		allowed string
		others  Reason
	}{
		"building":  {Server{}, "", WrongState},
		"running":   {Server{Power: spec.Running}, "stop pause suspend shelve rescue resize rebuild", WrongState},
		"stopped":   {Server{Power: spec.Stopped}, ofStopped, WrongState},
		"paused":    {Server{Power: spec.Paused}, "unpause shelve", WrongState},
		"suspended": {Server{Power: spec.Suspended}, "resume shelve", WrongState},
		"shelved":   {Server{Power: spec.Shelved}, "unshelve", WrongState},
		"rescued":   {Server{Power: spec.Rescued}, "unrescue", WrongState},
		"busy":      {Server{Power: spec.Running, Task: TaskSnapshot}, "", WrongState},
		"resized":   {Server{Power: spec.Running, Have: &state.Instance{Kept: &state.Kept{}}}, "", WrongState},
		"locked":    {Server{Power: spec.Running, Want: &spec.Instance{Locked: "audit"}}, "", Locked},
		"in error":  {Server{Power: spec.Running, Fault: &state.Fault{}}, "", WrongState},
		"failed rebuild": {
			Server{Power: spec.Stopped, Fault: &state.Fault{Task: state.TaskRebuild}}, ofStopped, WrongState,
		},
	} {
		var allowed []string
		for _, transition := range all {
			if err := transition.Check(&c.server); err == nil {
				allowed = append(allowed, transition.Action)
			} else if e := AsError(err); e.Kind != Conflict || e.Reason != c.others {
				t.Errorf("%s: %s is refused with %+v, want 409 and %s", name, transition.Action, *e, c.others)
			}
		}
		if got := strings.Join(allowed, " "); got != c.allowed {
			t.Errorf("%s: allows %q, want %q", name, got, c.allowed)
		}
	}
}
