package simulation

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/internal/test/simulation/judge"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// history has every change of the hosts and of the record. The judge takes each event at once, so that a seed ends soon
// after its first finding. Nothing that acts in the simulation reads either.
type history struct {
	began time.Time

	mu       sync.Mutex
	events   []judge.Event
	judge    *judge.Judge
	reported int // the number of the judge's findings that the simulation has
	domains  map[string]judge.Domain
	files    map[judge.Place]judge.File
}

func newHistory(began time.Time) *history {
	h := &history{began: began, judge: judge.New(), domains: map[string]judge.Domain{}, files: map[judge.Place]judge.File{}}
	h.add(judge.Event{Retention: retention})
	return h
}

func (h *history) add(e judge.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e.At = time.Since(h.began)
	h.events = append(h.events, e)
	h.judge.Take(e)
}

// addStep adds what a step of the world has really changed. The world calls it for one step at a time.
func (h *history) addStep(step sim.Step) {
	e := judge.Event{Cause: judge.Cause{
		Member: step.Client, Call: step.Method, ByHand: step.ByHand, IsDisaster: step.IsDisaster,
	}}
	if e.Member != "" {
		e.Sent = step.Sent.Sub(h.began)
	}
	for _, changed := range step.Domains {
		if step.IsWrite {
			e.Writer = (&judge.Domain{Host: changed.Host, UUID: changed.UUID}).Key()
		} else if d := h.describeDomain(changed); !reflect.DeepEqual(d, h.domains[d.Key()]) {
			h.domains[d.Key()], e.Domains = d, append(e.Domains, d)
		}
	}
	for _, changed := range step.Files {
		f := judge.File{
			Place:   judge.Place{Host: changed.Host, Path: changed.Path},
			Backing: changed.Backing, Blocks: judge.Data(changed.Layer), IsGone: changed.IsGone,
		}
		if f != h.files[f.Place] {
			h.files[f.Place], e.Files = f, append(e.Files, f)
		}
	}
	if len(e.Domains)+len(e.Files) > 0 {
		h.add(e)
	}
}

// These are the parts of a guest's firmware.
const (
	partTPM       = "TPM"
	partVariables = "UEFI variables"
)

func (h *history) describeDomain(from sim.DomainStep) judge.Domain {
	d := judge.Domain{
		Host: from.Host, UUID: from.UUID, Name: from.Name, Address: from.Address, Power: judge.Off, Boots: from.Starts,
		IsEnding: from.IsEnding, Firmware: map[string]string{partTPM: from.TPM, partVariables: from.Variables},
	}
	maps.DeleteFunc(d.Firmware, func(_, state string) bool { return state == "" })
	switch {
	case from.Power == "":
		d.Power = judge.Gone
	case from.IsShutOut:
	case from.Power == hypervisor.PowerRunning:
		d.Power = judge.Running
	case from.Power == hypervisor.PowerPaused:
		d.Power = judge.Paused
	}
	for n, id := range identifyViews(from.UUID, from.Sees) {
		at := judge.Place{Host: from.Host, Path: from.Sees[n].Path}
		// A layer that has pulled in a volume's data has no file of that volume below it any more, and stays the same disk.
		for _, known := range h.domains[d.Key()].Disks {
			if id == "" && known.Place == at {
				id = known.ID
			}
		}
		if id != "" {
			d.Disks = append(d.Disks, judge.Disk{ID: id, Place: at})
		}
	}
	return d
}

func newDiskID(owner, role string) judge.DiskID { return judge.DiskID(owner + "/" + role) }

func volumeID(uuid string) judge.DiskID { return newDiskID(uuid, string(hypervisor.DiskVolume)) }

// volumeFile finds the UUID in the name of a volume's file, also in that of an outsider's overlay. A layer has it only
// below itself.
var volumeFile = regexp.MustCompile(`np-([0-9a-f-]{36})-volume`)

// identifyViews returns the IDs of a guest's writable disks. Swap, which nobody promises to keep, has none.
func identifyViews(guest string, disks []sim.DiskView) []judge.DiskID {
	ids, data := make([]judge.DiskID, len(disks)), 0
	for i, d := range disks {
		switch d.Role {
		case hypervisor.DiskSwap:
		case hypervisor.DiskVolume:
			if match := volumeFile.FindStringSubmatch(d.Path + " " + strings.Join(d.Below, " ")); match != nil {
				ids[i] = volumeID(match[1])
			}
		case hypervisor.DiskData:
			data++
			ids[i] = newDiskID(guest, fmt.Sprint(d.Role, data))
		default:
			ids[i] = newDiskID(guest, string(d.Role))
		}
	}
	return ids
}

// reportVerdict makes the judge's new findings those of the simulation.
func (s *simulation) reportVerdict() {
	h := s.history
	h.mu.Lock()
	fresh := h.judge.Findings[h.reported:]
	h.reported += len(fresh)
	h.mu.Unlock()
	for _, f := range fresh {
		s.note(finding{Class: safety, At: f.At.Round(time.Millisecond), Text: f.String()})
	}
}

// checkHistoryIsWhole checks that the history ends with the files and guests that the closed world has.
func (s *simulation) checkHistoryIsWhole() {
	truth, h := s.world.Truth(), s.history
	files := maps.Clone(h.files)
	maps.DeleteFunc(files, func(_ judge.Place, f judge.File) bool { return f.IsGone })
	for _, d := range truth.Disks {
		if f, ok := files[judge.Place{Host: d.Host, Path: d.Path}]; !ok || f.Blocks != judge.Data(d.Layer) {
			s.harnessf("the history has missed a change of %s on %s", d.Path, d.Host)
		}
	}
	if len(files) > len(truth.Disks) {
		s.harnessf("the history has missed the deletion of a file")
	}
	for _, d := range truth.Domains {
		known := h.domains[(&judge.Domain{Host: d.Host, UUID: d.UUID}).Key()]
		if known.Boots != d.Starts || (known.Power == judge.Running) != (d.Power == hypervisor.PowerRunning && !d.ShutOut) {
			s.harnessf("the history has missed a change of %s on %s", d.Name, d.Host)
		}
	}
}

// countJudged returns how much the judge has judged so far.
func (h *history) countJudged() judge.Counts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.judge.Counts)
}

// encode returns the history as make judge reads it.
func (h *history) encode() ([]byte, error) {
	var b bytes.Buffer
	err := judge.Write(&b, h.events)
	return b.Bytes(), err
}
