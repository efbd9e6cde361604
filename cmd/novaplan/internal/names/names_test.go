package names

import (
	"cmp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// directoryOf parses entries of the form LABEL[=NAME[=BOOT]], and moved blocks of the form FROM>TO.
func directoryOf(text string) *Directory {
	d := &Directory{}
	for word := range strings.FieldsSeq(text) {
		if from, to, isMove := strings.Cut(word, ">"); isMove {
			d.moved = append(d.moved,
				spec.Moved{From: spec.Address("instance." + from), To: spec.Address("instance." + to)})
			continue
		}
		parts := append(strings.Split(word, "="), "", "")
		a := spec.Address("instance." + parts[0])
		d.Entries = append(d.Entries, Entry{Address: a, Name: cmp.Or(parts[1], a.DefaultName()), BootName: parts[2]})
	}
	return d
}

func TestFind(t *testing.T) {
	const two = "2 guests are named"
	for name, c := range map[string]struct{ record, files, past, word, want string }{
		"label":                  {"db=pg", "db=pg", "", "db", "db db"},
		"key without quotes":     {`db["a"]`, "", "", "db[a]", `db["a"] db["a"]`},
		"label and name":         {"db=pg x=db", "", "", "db", two},
		"boot name":              {"retired==db db==next", "", "", "db", two},
		"address":                {"retired==db db==next", "", "", "instance.db", "db db"},
		"pending move":           {"a=x", "b=x a>b", "", "x", "a b"},
		"pending move, new word": {"a", "b a>b", "", "b", "a b"},
		"pending chain":          {"a", "c a>b b>c", "", "c", "a c"},
		"pending handover":       {"db next", "retired db db>retired next>db", "", "db", two},
		"pending successor":      {"db", "retired db db>retired", "", "db", two},
		"blocks left behind":     {"retired db", "retired db db>retired next>db", "", "db", "db db"},
		"swap left behind":       {"a=x b=y", "a=x b=y a>b b>a", "", "x", "a a"},
		"forgotten move":         {"a=x", "b=x", "", "x", "a b"},
		"name handed on":         {"a=x b=y", "a=z b=x", "", "x", two},
		"name given to a block":  {"a=x", "a=z b=x", "", "x", two},
		"shifted list":           {"v[0]=ann v[1]=bob", "v[0]=bob", "", "bob", "v[1] v[0]"},
		"shifted index":          {"v[0]=ann v[1]=bob", "v[0]=bob", "", "v[0]", two},
		"address still taken":    {"v[0]=ann v[1]=bob", "v[0]=bob v[1]=eve", "", "eve", " v[1]"},
		"past at its address":    {"db", "db", "db db", "db", "db db"},
		"past elsewhere":         {"db", "db", "old=db", "db", two},
		"nothing":                {"db", "db", "", "mail", "no guest is named"},
	} {
		r := Resolver{
			Record: directoryOf(c.record).Source(), Files: directoryOf(c.files).Source(),
			Past: directoryOf(c.past).Source(),
		}
		m, err := r.Find(c.word)
		got := strings.ReplaceAll(string(m.Address+" "+m.Planned), "instance.", "")
		if err != nil && !strings.Contains(err.Error(), c.want) || err == nil && got != c.want {
			t.Errorf("%s: %s is %q, %v; want %q", name, c.word, got, err, c.want)
		}
	}
}
