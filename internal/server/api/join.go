package api

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/enroll"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// Admitter is an optional interface of Members that has the keys and settings for new servers.
type Admitter interface {
	// Admit signs the certificate that a request asks for, and adds what else the server needs. It changes nothing.
	Admit(req pki.Request, key *ecdsa.PublicKey) (wire.Admission, error)
	// SSHPublicKey returns the line for hosts' authorized_keys.
	SSHPublicKey() (string, error)
}

func (h *Handler) registerJoinRoutes() {
	tags := []string{"members"}
	register(h, admins(), huma.Operation{
		OperationID: "create-join-token", Method: http.MethodPost, Path: "/v1/join/tokens", Tags: tags,
		Summary: "Make a token that admits one server or one admin; it is in this answer and nowhere else",
	}, h.createJoinToken)
	register(h, admins(), huma.Operation{
		OperationID: "join-tokens", Method: http.MethodGet, Path: "/v1/join/tokens", Tags: tags,
		Summary: "The join tokens, without their secrets",
	}, h.listJoinTokens)
	register(h, admins(), huma.Operation{
		OperationID: "revoke-join-token", Method: http.MethodDelete, Path: "/v1/join/tokens/{id}", Tags: tags,
		Summary: "Revoke a join token at once, and the login that it gave", DefaultStatus: http.StatusOK,
	}, h.revokeJoinToken)
	// The leader answers, because a member that has just started may still have an earlier authority, or none.
	register(h, logins(), huma.Operation{
		OperationID: "authority", Method: http.MethodGet, Path: "/v1/join/authority", Tags: tags,
		Summary: "The certificate of the authority, whose SHA-256 is in each join token",
	}, func(context.Context, *struct{}) (*out[wire.Authority], error) {
		authority := h.Planner.State().Authority
		if authority == nil {
			return nil, byHandError()
		}
		return respond(wire.Authority{Certificate: string(pki.CertificatePEM(authority.Certificate))})
	})
	register(h, logins(), huma.Operation{
		OperationID: "join", Method: http.MethodPost, Path: "/v1/join", Tags: tags, MaxBodyBytes: maxJoinBody,
		Summary:     "Spend a join token on the certificate, keys and settings of a new server",
		Description: "The holder of the same key may repeat the request until the token expires.",
	}, h.join)
	register(h, logins(), huma.Operation{
		OperationID: "join-as-admin", Method: http.MethodPost, Path: "/v1/join/login", Tags: tags,
		Summary: "Spend a join token on an admin's token", MaxBodyBytes: maxJoinBody,
	}, h.logInAsAdmin)
	h.registerSSHRoutes()
}

// maxJoinBody has room for a token and a certificate request.
const maxJoinBody = 16 << 10

func byHandError() error {
	return &wire.Error{
		Code: wire.CodeNotFound, Message: enroll.ErrByHand.Error(),
		Detail: []string{"Join tokens need servers from `novaplan server init`. See docs/servers/servers.md."},
	}
}

// proposeEnroll commits a command on behalf of the caller.
func (h *Handler) proposeEnroll(ctx context.Context, command state.Enroll) error {
	c := callOf(ctx)
	command.By, command.Request, command.From = cmp.Or(command.By, c.caller.String()), c.requestID, c.caller.From
	return h.propose(ctx, state.Command{Enroll: &command})
}

// joinAddresses returns the addresses of the members, the healthy ones first.
func (h *Handler) joinAddresses(ctx context.Context) ([]string, error) {
	if h.Members == nil {
		return nil, h.noMembersError()
	}
	members, err := h.Members.Members(ctx)
	var healthy, others []string
	for i := range members {
		if m := &members[i]; m.Healthy {
			healthy = append(healthy, m.Address)
		} else {
			others = append(others, m.Address)
		}
	}
	return append(healthy, others...), err
}

func (h *Handler) createJoinToken(ctx context.Context, req *in[wire.JoinTokenRequest]) (*out[wire.JoinToken], error) {
	if err := refuseSession(callOf(ctx).caller, "a join token", "novaplan server token create"); err != nil {
		return nil, err
	}
	authority := h.Planner.State().Authority
	if authority == nil {
		return nil, byHandError()
	}
	addresses, err := h.joinAddresses(ctx)
	if err != nil {
		return nil, err
	}
	now := time.Now().UTC()
	entry := &state.JoinToken{
		Login: req.Body.Login, Created: now, By: callOf(ctx).caller.String(),
		Expires: now.Add(cmp.Or(time.Duration(req.Body.Seconds)*time.Second, enroll.DefaultLifetime)),
	}
	token := enroll.NewToken(entry, authority, addresses)
	if err := h.proposeEnroll(ctx, state.Enroll{CreateToken: entry}); err != nil {
		return nil, err
	}
	made := h.fromJoinToken(entry)
	made.Secret = token.Text()
	return respond(made)
}

func (h *Handler) revokeJoinToken(ctx context.Context, req *revokeInput) (*out[wire.Revoked], error) {
	if err := h.proposeEnroll(ctx, state.Enroll{RevokeToken: req.ID}); err != nil {
		return nil, err
	}
	return h.revokeDerived(ctx, req.Derived, joinTokenMaker+req.ID)
}

func (h *Handler) fromJoinToken(t *state.JoinToken) wire.JoinToken {
	found := wire.JoinToken{
		ID: t.ID, Login: t.Login, State: "unused", Created: t.Created, Expires: t.Expires, By: t.By, UsedBy: t.UsedBy,
	}
	switch {
	case !t.Used.IsZero():
		found.State = "used"
	case !t.Revoked.IsZero():
		found.State = "revoked"
	case !time.Now().Before(t.Expires), !h.Planner.State().Time.Before(t.Expires):
		found.State = "expired"
	}
	return found
}

func (h *Handler) listJoinTokens(context.Context, *struct{}) (*out[wire.JoinTokens], error) {
	found := wire.JoinTokens{Tokens: []wire.JoinToken{}}
	for _, t := range h.Planner.State().JoinTokens.All() {
		found.Tokens = append(found.Tokens, h.fromJoinToken(t))
	}
	slices.SortStableFunc(found.Tokens, func(a, b wire.JoinToken) int { return a.Created.Compare(b.Created) })
	return respond(found)
}

// findJoinToken returns the entry of a token that is good for a server's series, or without one for a login. Only
// those who know the secret learn why a token is refused.
func (h *Handler) findJoinToken(ctx context.Context, text, series string) (*state.JoinToken, error) {
	c := callOf(ctx)
	c.header.Set("Cache-Control", "no-store")
	token, err := enroll.ParseToken(text)
	entry := token.Find(h.Planner.State())
	if err != nil || entry == nil || entry.Login != (series == "") {
		return nil, loginError(h.Auth.Fail(c.caller.From, "a wrong join token"))
	}
	if refused := entry.Check(time.Now(), series); refused != nil {
		_ = h.Auth.Fail(c.caller.From, "join token "+entry.ID+": "+refused.Message)
		return nil, explainJoinRefusal(refused, entry, "")
	}
	return entry, nil
}

// explainJoinRefusal adds the way out to the record's refusal of a token, or of the server of a name.
func explainJoinRefusal(err error, token *state.JoinToken, name string) error {
	refused, ok := errors.AsType[*state.Refusal](err)
	switch {
	case ok && refused.Code == state.WrongOwner:
		return &wire.Error{Code: wire.CodeRefused, Message: refused.Message, Detail: []string{
			"Choose another name with -name. To replace a member that is gone, first run " +
				advise.Command("operator raft delete %s", name) + ". An unused token stays valid.",
		}}
	case ok && refused.Code == state.WrongPhase:
		another := "`novaplan server token create`"
		if token.Login {
			another = "`novaplan server token create -login`"
		}
		return &wire.Error{
			Code: wire.CodeUnauthorized, Message: refused.Message,
			Detail: []string{"Make another with " + another + ", as an admin or as root on a server."},
		}
	}
	return err
}

func (h *Handler) join(ctx context.Context, req *in[wire.JoinRequest]) (*out[wire.Admission], error) {
	wanted, key, err := pki.ParseRequest(req.Body.Request)
	if err != nil {
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	}
	server := &state.Enrolled{Series: pki.SeriesOf(key), Name: wanted.Name}
	token, err := h.findJoinToken(ctx, req.Body.Token, server.Series)
	if err != nil {
		return nil, err
	}
	admitter, ok := h.Members.(Admitter)
	if !ok {
		return nil, h.noMembersError()
	}
	if err := h.checkJoiner(ctx, server.Name, req.Body.Level); err != nil {
		return nil, explainJoinRefusal(err, token, server.Name)
	}
	admission, err := admitter.Admit(wanted, key) // First, so that a failure doesn't spend the token.
	if err != nil {
		return nil, &wire.Error{Code: wire.CodeRefused, Message: err.Error()}
	}
	admission.Members, err = h.joinAddresses(ctx)
	if err != nil {
		return nil, err
	}
	use := state.Enroll{UseToken: &state.UseJoinToken{ID: token.ID, Server: server}, By: "member " + server.Name}
	if err := h.proposeEnroll(ctx, use); err != nil {
		return nil, explainJoinRefusal(err, token, server.Name)
	}
	return respond(admission)
}

// checkJoiner refuses a server that the members would not let in: an older one, or one that has the name of a member
// with a certificate made by hand. The record knows the other names.
func (h *Handler) checkJoiner(ctx context.Context, name string, level uint32) error {
	st := h.Planner.State()
	if level < st.Level {
		return &wire.Error{Code: wire.CodeRefused, Message: fmt.Sprintf(
			"this novaplan is older than the servers' record: install version %s here", h.Identity.Version)}
	}
	members, err := h.Members.Members(ctx)
	if st.EnrolledAs(name) == nil && slices.ContainsFunc(members, func(m wire.Member) bool { return m.ID == name }) {
		return &state.Refusal{Code: state.WrongOwner, Message: "there is a member called " + name + " already"}
	}
	return err
}

func (h *Handler) logInAsAdmin(ctx context.Context, req *in[wire.AdminLoginRequest]) (*out[wire.NewToken], error) {
	token, err := h.findJoinToken(ctx, req.Body.Token, "")
	if err != nil {
		return nil, err
	}
	var login wire.NewToken
	c := callOf(ctx)
	create := &state.CreateToken{
		Name: req.Body.Name, Role: state.Admin, Expires: h.tokenExpiry(wire.TokenRequest{}),
		By: joinTokenMaker + token.ID, Request: c.requestID, From: c.caller.From,
	}
	create.ID, login.Secret, create.Hash = auth.NewToken()
	use := state.Enroll{UseToken: &state.UseJoinToken{ID: token.ID, Login: create}, By: create.By}
	if token.By != "" {
		create.By += madeBy + token.By
	}
	if err := h.proposeEnroll(ctx, use); err != nil {
		return nil, explainJoinRefusal(err, token, "")
	}
	made, ok := h.Record.State().Tokens.Get(create.ID)
	if !ok {
		return nil, &wire.Error{Code: wire.CodeFailed, Message: "the token was made and revoked at once"}
	}
	login.Token = h.fromToken(made)
	return respond(login)
}

// removeMember takes a member out of the cluster, and ends its certificates if it has joined by a token. Such a member
// may be out already, because it never started, was silent for long, or an earlier removal was interrupted.
func (h *Handler) removeMember(ctx context.Context, name string) error {
	err := h.Members.RemoveMember(ctx, name)
	refused, _ := errors.AsType[*state.Refusal](err)
	if isOut := err == nil || refused != nil && refused.Code == state.Unknown; !isOut ||
		h.Planner.State().EnrolledAs(name) == nil {
		return err
	}
	return h.proposeEnroll(ctx, state.Enroll{Remove: name})
}
