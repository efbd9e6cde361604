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
	t.Row("REPLICA OF", "HOST", "AGE", "COMPARED", "NOTE")
	for i := range s.Instances {
		r := s.Instances[i].Replica
		if r == nil {
			continue
		}
		age, compared := "no copy", "-"
		if r.Doubt != "" {
			age = "in doubt"
		} else if !r.At.IsZero() {
			age, compared = ageOf(r.At), "never"
		}
		if !r.Compared.IsZero() {
			compared = ageOf(r.Compared) + " ago"
		}
		t.Row(s.Instances[i].Address, cmp.Or(r.HostName, "-"), age, compared, Printable(replicaNote(r)))
		hasRows = true
	}
	return textIf(hasRows, "\n"+t.String())
}

func ageOf(at time.Time) string { return Duration(int(max(time.Second, time.Since(at)).Seconds())) }

func replicaNote(r *wire.Replica) string {
	var notes []string
	if r.Doubt != "" {
		notes = append(notes, r.Doubt)
	}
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
	if r.CompareError != "" {
		notes = append(notes, "it can't be compared: "+r.CompareError)
	}
	return strings.Join(notes, "; ")
}
