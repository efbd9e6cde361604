package transfer

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestLongAnswersAreOrdinaryJSON(t *testing.T) {
	for _, v := range []any{
		&wire.Plan{Digest: "<a>", Changes: make([]wire.Change, 100), Operations: make([]wire.Operation, 2)},
		&wire.Status{Hosts: make([]wire.Host, 100), Instances: make([]wire.Instance, 100)},
		wire.Sealed{Secrets: make([]wire.SealedText, 100)},
	} {
		var got, want bytes.Buffer
		err := errors.Join(MarshalResponse(&got, v), huma.DefaultJSONFormat.Marshal(&want, v))
		if err != nil || got.String() != want.String() || !hasLongList(reflect.Indirect(reflect.ValueOf(v))) {
			t.Errorf("%T: %v\n got %.300s\nwant %.300s", v, err, &got, &want)
		}
	}
}
