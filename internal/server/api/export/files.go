package export

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// fileBytes is the size at which a further file begins, well below the language's limit.
const fileBytes = 2 << 20

// writeFiles writes a file for each kind of block.
func (f *Folder) writeFiles() {
	head := "# Written by `novaplan export`.\n"
	for _, note := range f.Notes {
		head += "# " + note + "\n"
	}
	f.addFiles("stack", []string{head + "novaplan {\n  stack = " + hcltext.Quote(f.tenant) + "\n}\n"})
	for name, blocks := range f.texts(f.Spec) {
		f.addFiles(name, blocks)
	}
}

// texts yields the blocks of a spec, by the name of their file.
func (f *Folder) texts(s *spec.Spec) func(yield func(string, []string) bool) {
	var moves []string
	for _, m := range s.Moved {
		moves = append(moves,
			fmt.Sprintf("moved {\n  from = %s\n  to   = %s\n}\n", hcltext.Reference(m.From), hcltext.Reference(m.To)))
	}
	if len(moves) > 0 {
		moves[0] = "# The addresses before the export. They can go once a plan renames nothing.\n\n" + moves[0]
	}
	return func(yield func(string, []string) bool) {
		_ = yield("flavors", textsOf(f, s.Flavors)) && yield("images", textsOf(f, s.Images)) &&
			yield("server_groups", textsOf(f, s.Groups)) && yield("keypairs", textsOf(f, s.Keypairs)) &&
			yield("security_groups", textsOf(f, s.SecurityGroups)) && yield("snapshots", textsOf(f, s.Snapshots)) &&
			yield("volumes", textsOf(f, s.Volumes)) && yield("instances", textsOf(f, s.Instances)) &&
			yield("networks", textsOf(f, s.Networks)) && yield("moved", moves)
	}
}

func textsOf[T any, B spec.Block[T]](f *Folder, blocks []T) []string {
	texts := make([]string, len(blocks))
	for i := range blocks {
		a := B(&blocks[i]).Head().Address
		for _, line := range f.comments[f.was[a]] {
			texts[i] += "# " + line + "\n"
		}
		var expressions map[string]string
		if data := f.userData[a]; data != "" {
			expressions = map[string]string{"user_data": data}
		}
		texts[i] += hcltext.Block[T, B](&blocks[i], expressions)
	}
	return texts
}

// addFiles adds the blocks as NAME.np.hcl, NAME_002.np.hcl and so on, which the language reads in this order.
func (f *Folder) addFiles(name string, blocks []string) {
	for part := 1; len(blocks) > 0; part++ {
		n := 0
		for size := 0; n < len(blocks) && size < fileBytes; n++ {
			size += len(blocks[n])
		}
		path := name + ".np.hcl"
		if part > 1 {
			path = fmt.Sprintf("%s_%03d.np.hcl", name, part)
		}
		f.Files = append(f.Files, wire.ExportFile{Path: path, Content: []byte(strings.Join(blocks[:n], "\n"))})
		blocks = blocks[n:]
	}
}
