package api

import (
	"context"
	"net/http"
	"strings"
	"unicode"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Passwords is an optional interface of Consoles that reaches the agents of guests.
type Passwords interface {
	SetPassword(ctx context.Context, address spec.Address, user, password string) error
}

// maxPassword is the longest password that Linux's PAM takes. The schema doesn't check it, because a violation would
// repeat the value.
const maxPassword = 512

func (h *Handler) registerPasswordRoute() {
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "set-password", Method: http.MethodPost, Path: "/v1/instance/password", Tags: []string{"apply"},
		Summary: "Set the password of a user in a running guest, through its agent",
	}, h.setPassword)
}

func (h *Handler) setPassword(ctx context.Context, req *in[wire.PasswordRequest]) (*out[struct{}], error) {
	r := req.Body
	instance, err := h.findConsoleInstance(ctx, r.Address)
	if err != nil {
		return nil, err
	}
	passwords, ok := h.Consoles.(Passwords)
	switch {
	case !ok:
		return nil, h.readOnlyError()
	case !spec.IsUserName(r.User):
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "a user's name is one line without a colon"}
	case r.Password == "" || len(r.Password) > maxPassword || strings.ContainsFunc(r.Password, unicode.IsControl):
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "a password is one line of 1 to 512 bytes"}
	}
	h.audit(ctx, state.Note{Kind: "console", Address: instance.Address, Message: "new password requested for " + r.User})
	return &out[struct{}]{}, passwords.SetPassword(ctx, instance.Address, r.User, r.Password)
}
