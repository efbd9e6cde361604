package notify

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// narrow is a receiver that answers with a status to messages of more than some notices.
type narrow struct {
	*inbox
	most, status int
}

func (n narrow) Send(ctx context.Context, m *Message) error {
	if len(m.Notices) > n.most {
		return &refusal{status: n.status, wait: -1}
	}
	return n.inbox.Send(ctx, m)
}

func (in *inbox) count(status string) (n int) {
	for _, m := range in.got {
		for _, notice := range m.Notices {
			if string(notice.Status) == status {
				n++
			}
		}
	}
	return n
}

func TestMessagesShrinkToWhatAReceiverTakes(t *testing.T) {
	for _, c := range []struct {
		most, status int
		within       time.Duration
	}{
		{1, http.StatusRequestEntityTooLarge, promised},
		{7, http.StatusRequestEntityTooLarge, promised},
		{7, http.StatusForbidden, time.Hour},
	} {
		inWorld(t, func(w *world) {
			r := w.ops.as("ops", Kinds()...)
			r.Transport = narrow{w.ops, c.most, c.status}
			w.configure(r)
			for i := range 40 {
				w.freeze(fmt.Sprint("web", i))
			}
			for range 10 {
				w.event(state.OutcomeFailed)
			}
			w.event(state.OutcomeEvacuated)
			w.pass(c.within)
			for i := range 40 {
				w.thaw(fmt.Sprint("web", i))
			}
			begun, events := w.ops.count(string(firing)), w.ops.count(string(happened))
			if w.pass(c.within); begun != 40 || events != 11 || w.ops.count(string(resolved)) != 40 {
				w.Errorf("%+v: %d beginnings, %d events, %d ends", c, begun, events, w.ops.count(string(resolved)))
			}
		})
	}
}

func TestWhatIsOwedStaysBounded(t *testing.T) {
	inWorld(t, func(w *world) {
		w.ops.down = true
		for round := range 5 {
			for i := range maxOwed / 2 {
				w.freeze(fmt.Sprint("g", round, "-", i))
			}
			w.pass(22 * time.Second)
			w.st.Instances = state.State{}.Instances
		}
		w.pass(5 * time.Second)
		if told, _ := w.st.Receivers.Get("ops"); len(told.Open) != maxOwed {
			w.Errorf("the record has %d entries", len(told.Open))
		}
		w.ops.down = false
		w.pass(promised)
		if n := w.ops.count(string(firing)); n != 2*maxOwed || w.ops.count(string(happened)) != 1 ||
			!strings.Contains(string(w.ops.got[0].encode()), fmt.Sprint(maxOwed/2, " more began and ended")) {
			w.Errorf("%d beginnings were told, and %d gaps", n, w.ops.count(string(happened)))
		}
	})
}
