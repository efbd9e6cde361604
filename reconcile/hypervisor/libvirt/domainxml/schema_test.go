package domainxml

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/xmlpatch"
)

// The language refuses paths by xmlpatch.Written, which must therefore know every element of the schema.
func TestPatchesKnowTheSchema(t *testing.T) {
	for path, element := range map[string]any{
		"/domain": domain{}, "/domain/os": osBoot{}, "/domain/features": features{}, "/domain/devices": devices{},
		xmlpatch.DiskPath: disk{},
	} {
		var names []string
		for field := range reflect.TypeOf(element).Fields() {
			if name, option, _ := strings.Cut(field.Tag.Get("xml"), ","); field.Name != "XMLName" &&
				!strings.HasPrefix(option, "attr") {
				names = append(names, name)
			}
		}
		// Patches can't reach these: a TPM's state is looked for as it is recorded, and limits change while guests run.
		names = slices.DeleteFunc(names, func(name string) bool { return name == "tpm" || name == "cputune" })
		if known := xmlpatch.Written(path); !slices.Equal(known, names) {
			t.Errorf("%s has %v, and xmlpatch.Written says %v", path, names, known)
		}
	}
}
