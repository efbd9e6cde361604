package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// machine is a member that lacks some things.
type machine struct {
	Hosts
	Devices
	lacks string
}

func (m machine) Connect(_ context.Context, h *spec.Host) (hypervisor.Host, error) {
	if strings.Contains(m.lacks, h.Name+" ") {
		return nil, errors.New("no key")
	}
	return unclaimed{}, nil
}

type unclaimed struct{ hypervisor.Host }

func (unclaimed) GetClaim(context.Context) (hypervisor.Claim, error) {
	return hypervisor.Claim{}, hypervisor.ErrNotFound
}

func (m machine) ReadPower(_ context.Context, _ *spec.Host, d state.FenceDevice) error {
	if strings.Contains(m.lacks, d.Agent) {
		return fmt.Errorf("%w", hypervisor.ErrNoAgent)
	}
	return nil
}

// machines say what each member lacks.
type machines map[string]string

func (all machines) MemberNames(context.Context) (names []string) {
	for name := range all {
		names = append(names, name)
	}
	return names
}

func (all machines) AskMember(ctx context.Context, name string, question []byte) ([]byte, error) {
	m := machine{lacks: all[name]}
	switch encoded, _ := json.Marshal(question); {
	case len(encoded) > 60<<10 || !IsQuestion(question):
		return nil, errors.New("the question is too large, or unknown")
	case name == "down":
		return nil, errors.New("connection refused")
	case name == "odd":
		return []byte(`{"doubt":"it doesn't know that host"}`), nil
	}
	return Answer(ctx, m, Request{
		Parallel: 4, Timeout: time.Minute, Devices: m,
		CheckFolder: func(_ context.Context, in *spec.Instance) string {
			if strings.Contains(m.lacks, in.Backup.Folder) {
				return "no such folder"
			}
			return ""
		},
	}, question), nil
}

func TestEachMemberTriesWhatALeaderNeeds(t *testing.T) {
	c := newChecker(200)
	delete(c.infos, "host.kvm3")
	c.Parallel, c.Devices, c.Spec.Fencing.Enabled = 32, machine{}, true
	c.Spec.Hosts[0].Fence = &spec.Fence{Agent: "fence_redfish"}
	for _, a := range []spec.Address{"instance.a", "instance.b"} {
		c.Spec.Instances = append(c.Spec.Instances, spec.Instance{Address: a, Backup: &spec.Backup{Folder: "/backups"}})
	}
	c.Members = machines{
		"a": "kvm3 ", "b": "kvm2 kvm3 fence_redfish", "c": "kvm2 kvm3 /backups", "down": "", "odd": "",
	}
	var got []string
	for _, check := range c.checkMembers(t.Context()) {
		got = append(got, fmt.Sprint(check.Host, " ", check.Name, " ", check.Status, ": ", check.Detail))
		if members, _, _ := strings.Cut(strings.TrimPrefix(check.Detail, "from "), ":"); check.Status == "failed" &&
			!strings.Contains(check.Fix, members) {
			t.Errorf("the mend doesn't name %s: %s", members, check.Fix)
		}
	}
	if diff := cmp.Diff([]string{
		"controller hosts from servers ok: 198 of 200 in reach from servers a, b, c",
		"host.kvm2 reachable from servers failed: from servers b, c: no key",
		"host.kvm1 fence device from servers failed: from server b: fence_redfish: " + hypervisor.ErrNoAgent.Error(),
		"controller backup folder from servers failed: from server c: no such folder",
		"controller server down warning: not checked, because it doesn't answer: connection refused",
		"controller server odd warning: not checked, because it doesn't answer: its answer can't be read",
	}, got); diff != "" {
		t.Error(diff)
	}
}
