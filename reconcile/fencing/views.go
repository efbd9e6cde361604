package fencing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Members is the cluster's other voters.
type Members interface {
	// AskMembers returns the result of each one's Fencer.Answer by its name, or nil for one that doesn't answer.
	AskMembers(ctx context.Context, question []byte) map[string][]byte
}

// question asks a member to probe a host. It has no URI, so that members probe only the hosts of their own record.
type question struct {
	Host spec.Address  `json:"host"`
	Name string        `json:"name"`
	Wait time.Duration `json:"wait"`
}

// view is what one member hears of a host.
type view struct {
	Speaker hypervisor.Speaker `json:"speaker,omitempty"`
	Silent  bool               `json:"silent,omitempty"`
	Doubt   string             `json:"doubt,omitempty"` // why it can say neither
}

// views holds the view of each voter by its name.
type views map[string]view

const (
	self = "the leader"
	// glance is the wait of a probe that only has to notice a host that answers readily.
	glance = time.Second
)

// Answer probes a host for the leader.
func (f *Fencer) Answer(ctx context.Context, asked []byte) []byte {
	var q question
	v := view{Doubt: "it doesn't know that host"}
	if st := f.state(); json.Unmarshal(asked, &q) == nil && st.Desired != nil {
		if h := st.Desired.Index.Hosts[q.Host]; h != nil && h.Name == q.Name {
			v = f.probe(ctx, h, q.Wait)
		}
	}
	answer, _ := json.Marshal(v) // It has only strings and a bool.
	return answer
}

func (f *Fencer) probe(ctx context.Context, h *spec.Host, wait time.Duration) view {
	conn, err := f.env.Fleet.Connect(ctx, h)
	var speaker hypervisor.Speaker
	if prober, ok := conn.(hypervisor.Prober); ok {
		speaker, err = prober.Probe(ctx, wait)
	} else if err == nil {
		err = hypervisor.ErrUnsupported
	}
	switch {
	case err != nil:
		return view{Doubt: shorten(err.Error())}
	case speaker == "" && runsOn(f.state(), h.Address):
		return view{Doubt: "it runs in a guest of that host"} // The majority that fences a host must survive it.
	}
	return view{Speaker: speaker, Silent: speaker == ""}
}

var ownInterfaces = sync.OnceValues(net.Interfaces)

// runsOn reports whether this machine has the MAC address of a guest of the host.
func runsOn(st state.State, host spec.Address) bool {
	own, _ := ownInterfaces() // Without them it counts as a machine of its own.
	isOwn := func(nic state.NIC) bool {
		return nic.MAC != "" && slices.ContainsFunc(own, func(i net.Interface) bool {
			return strings.EqualFold(i.HardwareAddr.String(), nic.MAC)
		})
	}
	return slices.ContainsFunc(st.Residents(host), func(a spec.Address) bool {
		in, ok := st.Instances.Get(string(a))
		return ok && slices.ContainsFunc(in.NICs, isOwn)
	})
}

// ping asks a host for its claim over the connection that is open. It fails unless libvirt answers.
func (f *Fencer) ping(ctx context.Context, h *spec.Host, wait time.Duration) (hypervisor.Claim, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	conn, err := f.env.Fleet.Connect(ctx, h)
	if err != nil {
		return hypervisor.Claim{}, err
	}
	claim, err := conn.GetClaim(ctx)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return claim, nil
	}
	return claim, err
}

// askAll has all voters probe a host at once.
func (f *Fencer) askAll(ctx context.Context, h *spec.Host, wait time.Duration) views {
	var (
		asking  sync.WaitGroup
		answers map[string][]byte
	)
	if members, ok := f.env.Record.(Members); ok {
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, wait+max(glance, wait/10))
			defer cancel()
			q, _ := json.Marshal(question{h.Address, h.Name, wait}) // It has only strings and a number.
			answers = members.AskMembers(ctx, q)
		})
	}
	all := views{self: f.probe(ctx, h, wait)}
	asking.Wait()
	for name, answer := range answers {
		var v view
		if json.Unmarshal(answer, &v) != nil {
			v = view{Doubt: "no answer"}
		}
		all["member "+name] = v
	}
	return all
}

// signOfLife says who has heard the host, or returns "".
func (all views) signOfLife() string {
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(all))) {
		switch all[name].Speaker {
		case hypervisor.SpeakerLibvirt:
			return "its libvirt answers " + name
		case hypervisor.SpeakerAddress:
			return "its address answers " + name + ", though its libvirt doesn't"
		}
	}
	return ""
}

// judge reports whether nobody has heard the host and most voters found it silent, and describes the views.
func (all views) judge() (isSilent bool, text string) {
	if sign := all.signOfLife(); sign != "" {
		return false, sign
	}
	var doubts []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !all[name].Silent {
			doubts = append(doubts, name+": "+all[name].Doubt)
		}
	}
	silent := len(all) - len(doubts)
	if text = fmt.Sprintf("it is silent for %d of %d members", silent, len(all)); len(doubts) > 0 {
		text += " (" + strings.Join(doubts, "; ") + ")"
	}
	return 2*silent > len(all), text
}
