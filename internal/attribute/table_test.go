package attribute

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/filltest"
	"github.com/novaplan/novaplan/spec"
)

func TestEveryFieldHasOneRow(t *testing.T) {
	for f := range reflect.TypeFor[spec.Instance]().Fields() {
		if f.Name == "Address" || f.Name == "Source" {
			continue
		}
		var in spec.Instance
		filled := filltest.Fill(reflect.ValueOf(&in).Elem().FieldByIndex(f.Index).Addr().Interface())
		name, omit, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch name {
		case "nics":
			name = "nic"
		case spec.AdminPassKey:
			name = "metadata"
		case "shutdown_timeout_written":
			name = "shutdown_timeout"
		}
		rows := editedRows(^Effect(0), new(spec.Instance), &in)
		if len(rows) != 1 || rows[0].name != name {
			t.Errorf("spec.Instance.%s needs exactly one row in table.go, named %q", f.Name, name)
			continue
		}
		if omit == "" && !slices.Contains([]string{"name", "flavor", "image", "state"}, name) {
			t.Errorf("spec.Instance.%s must be omitted when zero, so that existing specs keep their digests", f.Name)
		}
		namesPeers := slices.Contains([]string{"same_host", "different_host", "depends_on"}, name)
		if filled[reflect.TypeFor[spec.Address]()] > 0 && !namesPeers && !rows[0].dangles(&in, nil) {
			t.Errorf("spec.Instance.References lacks %s", f.Name)
		}
	}
}

// A member of the previous release could not read a new attribute.
func TestNewAttributesWaitForTheirLevel(t *testing.T) {
	if known := 45; len(table) != known {
		t.Errorf("there are %d attributes, and not %d: have state.State.CheckLevel refuse a new one, then count it here",
			len(table), known)
	}
}
