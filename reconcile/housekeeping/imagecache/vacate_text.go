package imagecache

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// reason says why files stay on a released host, and when they can go.
type reason struct {
	what, when string
	// pattern matches the files in a folder. If it is "", the command has to name them.
	pattern string
}

var (
	none reason // The file needn't stay.

	inUse       = reason{what: "files that guests or other disks still use", when: "Only when all of those are deleted"}
	notRecorded = reason{what: "files that aren't recorded as this fleet's", when: "If nothing else needs them"}
	incomplete  = reason{what: "images whose upload hasn't ended", when: "If no other fleet is uploading them"}
	seenByFleet = reason{what: "images that the fleet's other hosts see too", when: "Only when no fleet uses them"}
	backup      = reason{what: "backups", when: "When you no longer need them", pattern: "np-backup-*"}
	oldMarker   = reason{
		what: "small markers, which guard against a delayed deletion of an image",
		when: "When no fleet uses the pool", pattern: "np-image-*.ok",
	}
)

func mayBeInUse(why string) reason {
	return reason{what: fmt.Sprintf("images that may be in use (%s)", why), when: "If nothing uses them"}
}

func onlyCopyOf(block spec.Address) reason {
	what := fmt.Sprintf("what may be the fleet's only copy of %s", block)
	return reason{what: what, when: "If you have its source"}
}

// maxNamed is how many files of one reason are named.
const maxNamed = 8

// describe returns a message for each reason for which files stay.
func (v *vacating) describe() (left []string) {
	for why, names := range v.kept {
		more := ""
		if why.pattern != "" && v.pool.Traits().Files {
			names = []string{why.pattern}
		} else if len(names) > maxNamed {
			names, more = names[:maxNamed], fmt.Sprintf(" There are %d more, all named np-*.", len(names)-maxNamed)
		}
		left = append(left, fmt.Sprintf("%s keeps %s. %s, run `%s`.%s",
			v.pool.Dir(), why.what, why.when, removal(v.pool.Dir(), names), more))
	}
	slices.Sort(left)
	return left
}

// removal returns the shell command that deletes files of a pool on its host. Only a reason's pattern is left unquoted.
func removal(dir string, names []string) string {
	words := make([]string, len(names))
	for i, name := range names {
		words[i] = advise.Quote(name)
		if name == backup.pattern || name == oldMarker.pattern {
			words[i] = name
		}
	}
	list := strings.Join(words, " ")
	switch spec.PoolTypeAt(dir) {
	case spec.PoolRBD:
		pool := advise.Quote(strings.TrimPrefix(dir, spec.RBDPrefix))
		return fmt.Sprintf("for i in %s; do rbd rm %s/$i; done", list, pool)
	case spec.PoolLogical:
		return fmt.Sprintf("for i in %s; do lvremove %s/$i; done", list, advise.Quote(path.Base(dir)))
	}
	if list == backup.pattern { // It matches subfolders too.
		list = "-r " + list
	}
	return fmt.Sprintf("cd %s && rm %s", advise.Quote(dir), list)
}
