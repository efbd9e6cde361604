package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

// register is the record as clients see it: the newest revision and its message.
type register struct {
	revision uint64
	message  string
}

// registerInput is a client's request: a read, or a write of a revision on top of a base revision.
type registerInput struct {
	write   bool
	base    uint64
	message string
}

// registerOutput is the result that a client sees. unknown marks a write that may or may not have taken effect.
type registerOutput struct {
	unknown bool
	stale   bool
	read    register
}

// model is a register with compare-and-set on the revision. A write may be refused as stale for other reasons than its
// base, such as a host that changed, and then changes nothing.
var model = porcupine.NondeterministicModel{
	Init: func() []any { return []any{register{}} },
	Step: func(at, input, output any) []any {
		now, in, out := at.(register), input.(registerInput), output.(registerOutput)
		made := register{in.base + 1, in.message}
		switch {
		case !in.write && out.read == now, in.write && out.stale:
			return []any{now}
		case in.write && out.unknown && now.revision == in.base:
			return []any{now, made}
		case in.write && out.unknown:
			return []any{now}
		case in.write && now.revision == in.base:
			return []any{made}
		}
		return nil
	},
	DescribeOperation: func(in, out any) string { return fmt.Sprintf("%+v -> %+v", in, out) },
}

// clientHistory collects the calls of all clients.
type clientHistory struct {
	mu    sync.Mutex
	all   []porcupine.Operation
	reads int
	made  int
	lost  int
}

// never is the return time of a call that may still take effect.
const never = int64(1) << 62

func (h *clientHistory) add(id int, in registerInput, out registerOutput, call, end int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case out.unknown:
		end = never
		h.lost++
	case !in.write:
		h.reads++
	case !out.stale:
		h.made++
	}
	h.all = append(h.all, porcupine.Operation{ClientId: id, Input: in, Call: call, Output: out, Return: end})
}

// TestLinearizable has clients read and write revisions through any member while leaders are killed, partitioned and
// made to hand over. The history must be linearizable. The clients don't request stale reads.
func TestLinearizable(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	checkScenario(t, "linearizable", 4*time.Minute, cmp.Or(*firstSeed, 1))
}

func simulateClients(t *testing.T, seed uint64, d time.Duration) (s *simulation) {
	var h clientHistory
	synctest.Test(t, func(t *testing.T) {
		s = newSimulation(t, seed, drawFeatures(seed))
		s.collectHistory(d, &h)
		s.log("%d reads, %d revisions made, %d writes of unknown outcome", h.reads, h.made, h.lost)
		if h.reads < 20 || h.made < 10 {
			s.harnessf("too little happened: %d reads, %d revisions made", h.reads, h.made)
		}
	})
	if verdict := porcupine.CheckOperationsTimeout(model.ToModel(), h.all, time.Minute); verdict != porcupine.Ok {
		s.findings = append(s.findings, finding{
			Class: safety, At: d, Text: fmt.Sprintf("the history is %s to linearize", verdict),
		})
	}
	return s
}

func (s *simulation) collectHistory(d time.Duration, h *clientHistory) {
	s.serves = true
	for _, m := range s.members {
		m.start()
	}
	s.awaitLeader()
	ctx, cancel := context.WithTimeout(s.t.Context(), d)
	var clients sync.WaitGroup
	for id := range 4 {
		clients.Go(func() { s.useAPI(ctx, id, h) })
	}
	for ctx.Err() == nil {
		time.Sleep(s.randomDuration(2*time.Second, 9*time.Second))
		s.runDueTasks()
		m := s.leader()
		if m == nil {
			continue
		}
		switch s.random.IntN(4) {
		case 0:
			_ = m.node.TransferLeadership(ctx, "")
		case 1:
			s.killMember(m)
		case 2:
			s.network.Isolate(m.address)
			s.schedule(s.randomDuration(time.Second, 15*time.Second), s.network.Heal)
		case 3:
			s.cutOneWay()
		}
	}
	cancel()
	clients.Wait()
	s.heal()
	s.shutDown()
}

// useAPI runs one client, which sends requests to random members one at a time.
func (s *simulation) useAPI(ctx context.Context, id int, h *clientHistory) {
	random := rand.New(rand.NewPCG(s.seed, uint64(100+id)))
	port := s.network.Port(fmt.Sprintf("10.0.1.%d:7300", id+1))
	defer port.Close()
	for n := 0; ctx.Err() == nil; n++ {
		to := s.members[random.IntN(len(s.members))].address
		c := client.New(func(ctx context.Context) (net.Conn, error) { return port.Dial(ctx, to, protocolAPI) })
		if random.IntN(2) == 0 {
			s.readOnce(ctx, c, id, h)
		} else {
			s.writeOnce(ctx, c, id, n, h)
		}
		c.Close()
		time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
	}
}

func (s *simulation) readOnce(ctx context.Context, c *client.Client, id int, h *clientHistory) {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	call := int64(s.elapsed())
	all, err := c.Revisions(ctx)
	if err != nil {
		return // an unanswered read doesn't constrain the history
	}
	var newest register
	for _, r := range all.Revisions {
		if r.Number > newest.revision {
			newest = register{r.Number, r.Message}
		}
	}
	h.add(id, registerInput{}, registerOutput{read: newest}, call, int64(s.elapsed()))
}

func (s *simulation) writeOnce(ctx context.Context, c *client.Client, id, n int, h *clientHistory) {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	message := fmt.Sprintf("client %d, write %d", id, n)
	wanted := newWorkload().spec()
	wanted.Instances, wanted.Keypairs = nil, []spec.Keypair{{Address: "keypair.k", Name: "k", PublicKey: message}}
	encoded, err := api.EncodeSpec(wanted)
	if err != nil {
		s.harnessf("encode: %v", err)
		return
	}
	plan, err := c.Plan(ctx, wire.PlanRequest{Spec: encoded})
	if err != nil {
		return
	}
	in, out := registerInput{true, plan.Base, message}, registerOutput{unknown: true}
	call := int64(s.elapsed())
	end := call
	err = c.Apply(ctx, wire.ApplyRequest{Spec: encoded, Base: plan.Base, Digest: plan.Digest, Message: message},
		func(e wire.Event) error {
			switch e.Type {
			case wire.EventApproved:
				out = registerOutput{}
				end = int64(s.elapsed())
				return errOutcomeKnown
			case wire.EventStale:
				out = registerOutput{stale: true}
				end = int64(s.elapsed())
				return errOutcomeKnown
			}
			return nil
		})
	_ = err // only the events count; without one the outcome is unknown
	h.add(id, in, out, call, end)
}

// errOutcomeKnown ends an event stream once the outcome is known.
var errOutcomeKnown = errors.New("heard")
