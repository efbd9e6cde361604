package takeover

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// nameFile returns the word by which Request.Use names a file. Local pools may have one path on several hosts.
func (t *takeover) nameFile(host spec.Address, pool state.Pool, file string) string {
	if pool.Shared {
		return file
	}
	return t.Hosts.Name(t.st, host) + ":" + file
}

func (t *takeover) nameFileOf(l *foundLabel) string {
	return t.nameFile(l.in.host, l.in.pool, l.Volume.Path)
}

// adviseUse returns the command that gives a volume the file with a name.
func (t *takeover) adviseUse(name string) string {
	format, operands := "takeover -use %s", []any{name}
	for _, host := range t.survey.Gone {
		format, operands = format+" -host-gone %s", append(operands, host)
	}
	return advise.Command(format, operands...) + " takes the file that was left alone"
}

// chooseFiles finds the labels of the files that the operator has chosen, and notes why one can't be used.
func (t *takeover) chooseFiles() {
	labels := slices.DeleteFunc(t.sortedLabels(), func(l *foundLabel) bool {
		return l.Volume == nil || t.findTrash(l, false) != nil || t.isReplicaLabel(l)
	})
	for _, name := range t.use {
		found := slices.DeleteFunc(slices.Clone(labels), func(l *foundLabel) bool {
			return name != t.nameFileOf(l) && name != l.Volume.Path && name != path.Base(l.Volume.Path)
		})
		switch {
		case len(found) == 0:
			t.refuseUse(name, "no pool has such a file with the label of a volume, outside the trash")
		case len(found) > 1:
			t.refuseUse(name, "it is unclear whether that is "+t.nameFileOf(found[0])+" or "+t.nameFileOf(found[1]))
		default:
			t.useRecordedAddress(found[0])
			if why := t.objectionTo(found[0]); why != "" {
				t.refuseUse(name, why)
			} else {
				t.chosen[found[0].address()] = found[0]
			}
		}
	}
}

// objectionTo says why a volume can't get the file of a label, or returns "".
func (t *takeover) objectionTo(l *foundLabel) string {
	v := l.Volume
	has, isRecorded := t.st.Volumes.Get(string(v.Address))
	switch other := t.chosen[v.Address]; {
	case other != nil && other != l:
		return fmt.Sprintf("%s is chosen for %s too", t.nameFileOf(other), v.Address)
	case l.in.files[path.Base(v.Path)].Name == "":
		return "only its label is left"
	case isRecorded && t.isFileOf(l, has):
	case isRecorded && has.Incarnation > v.Incarnation:
		return "it belongs to a former " + string(v.Address)
	case isRecorded && !t.isDetached(has), t.firstTaken(t.volumes.byAddress[v.Address]) != nil:
		return fmt.Sprintf("a guest or an operation has %s; detach it first", v.Address)
	case t.fileUsers[v.Path] != "":
		return "domain " + t.fileUsers[v.Path] + " has it"
	}
	return ""
}

// isFileOf reports whether a label is that of a recorded volume's file.
func (t *takeover) isFileOf(l *foundLabel, v *state.Volume) bool {
	return l.in == t.poolOf(v) && l.Volume.Path == v.Path
}

func (t *takeover) refuseUse(name, why string) {
	t.unused = append(t.unused, fmt.Sprintf("%s can't be used: %s", name, why))
}

// keepIfChosen is keepIfNewest for a volume whose file the operator has chosen.
func (t *takeover) keepIfChosen(l *foundLabel, newest map[spec.Address]*foundLabel) string {
	if chosen := t.chosen[l.address()]; chosen != l {
		return t.nameFileOf(chosen) + " was chosen instead; " + t.adviseUse(t.nameFileOf(l))
	}
	if has, ok := t.st.Volumes.Get(string(l.address())); !ok || !t.isFileOf(l, has) {
		newest[l.address()] = l
	}
	return ""
}

// unusedError reports the choices that a takeover, which has done everything else, couldn't follow.
func (t *takeover) unusedError() error {
	if len(t.unused) == 0 {
		return nil
	}
	return &state.Refusal{Code: state.Invalid, Message: "the hosts are taken over, but " + strings.Join(t.unused, "; ")}
}
