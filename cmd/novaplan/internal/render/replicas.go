package render

import (
	"cmp"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// replicaSection lists the replicas of the instances, with the age of their data.
func replicaSection(s *wire.Status, o Options) string {
	t, hasRows := o.ProseTable(), false
	t.Row("REPLICA OF", "HOST", "AGE", "NOTE")
	for i := range s.Instances {
		r := s.Instances[i].Replica
		if r == nil {
			continue
		}
		age := "no copy"
		if !r.At.IsZero() {
			age = Duration(int(max(time.Second, time.Since(r.At)).Seconds()))
		}
		t.Row(s.Instances[i].Address, cmp.Or(r.HostName, "-"), age, Printable(replicaNote(r)))
		hasRows = true
	}
	return textIf(hasRows, "\n"+t.String())
}

func replicaNote(r *wire.Replica) string {
	var notes []string
	if r.MovingTo != "" {
		notes = append(notes, "moving to "+r.MovingTo)
	}
	switch p := r.FullCopy; {
	case p != nil && p.Total > 0:
		notes = append(notes, "full copy, "+p.Step+": "+phrase.Bytes(p.Done)+" of "+phrase.Bytes(p.Total))
	case p != nil:
		notes = append(notes, "full copy")
	case r.Waits != "":
		notes = append(notes, "waits: "+r.Waits)
	}
	if r.Error != "" {
		notes = append(notes, "the last round failed: "+r.Error)
	}
	return strings.Join(notes, "; ")
}
