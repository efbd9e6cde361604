package cloud

import (
	"errors"
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

func TestAsError(t *testing.T) {
	for _, c := range []struct {
		err    error
		kind   Kind
		reason Reason
	}{
		{Missing("Flavor", "1"), 404, ""},
		{AsInvalid(Missing("Flavor", "1")), 400, ""},
		{AsInvalid(Errorf(Conflict, "attached").Because(InUse)), 409, InUse},
		{&state.Refusal{Code: state.OverQuota}, 403, OverQuota},
		{&state.Refusal{Code: state.WrongOwner}, 409, FolderOwned},
		{&state.Refusal{Code: state.NotReady}, 503, ""},
		{&state.Refusal{Code: state.LimitReached}, 400, ""},
		{&wire.Error{Code: wire.CodeOverQuota}, 403, OverQuota},
		{&wire.Error{Code: wire.CodeNoLeader}, 503, ""},
		{&wire.Error{Code: wire.CodeTooMany}, 429, ""},
		{errors.New("unforeseen"), 500, ""},
	} {
		if got := AsError(fmt.Errorf("wrapped: %w", c.err)); got.Kind != c.kind || got.Reason != c.reason {
			t.Errorf("%#v: %d %q, want %d %q", c.err, got.Kind, got.Reason, c.kind, c.reason)
		}
	}
}
