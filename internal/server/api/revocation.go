package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// The record notes who made each token, join token and access key, as auth.Caller.String names them. A revocation
// follows these notes. It needs only the commands of earlier levels, and finishes its work when it is repeated.

// revokeInput names a credential.
type revokeInput struct {
	ID      string `path:"id"`
	Derived bool   `query:"derived" doc:"also revoke the tokens and access keys that stem from it"`
}

const (
	joinTokenMaker = "join token "
	// madeBy joins a join token and its own maker in the note of a login, which outlives the join token's entry.
	madeBy = ", made by "
)

// makersIn returns the keys under which a credential with a note is found. A token's key has no name, which anybody can
// choose. A person's logins are soon forgotten, so what they made is found under the person too.
func makersIn(note string) []string {
	kind, _, _ := strings.Cut(note, " ")
	at := strings.LastIndex(note, " (np_")
	switch line, maker, isLogin := strings.Cut(note, madeBy); {
	case isLogin && strings.HasPrefix(note, joinTokenMaker):
		return append(makersIn(maker), line)
	case at < 0 || kind != "token" && kind != "person":
		return []string{note}
	case kind == "person":
		return []string{"token" + note[at:], note[:at]}
	}
	return []string{"token" + note[at:]}
}

func tokenMaker(id string) string { return "token (np_" + id + ")" }

// derived is a credential that another one has made.
type derived struct {
	wire.Credential
	valid  bool
	makers []string // the keys of what it has made in turn
}

// indexDerived returns the credentials of a record by the keys of their makers, including those that have ended.
func indexDerived(st state.State, now time.Time) map[string][]*derived {
	index := map[string][]*derived{}
	add := func(c wire.Credential, valid bool, makers ...string) {
		d := &derived{c, valid, makers}
		for _, maker := range makersIn(c.By) {
			index[maker] = append(index[maker], d)
		}
	}
	for _, j := range st.JoinTokens.All() {
		line := wire.Credential{Kind: wire.CredentialJoinToken, ID: j.ID, By: j.By}
		add(line, j.Check(now, "") == nil, joinTokenMaker+j.ID)
		if server, ok := st.Enrolled.Get(j.Series); ok {
			member := wire.Credential{Kind: wire.CredentialMember, ID: server.Name, By: joinTokenMaker + j.ID}
			add(member, server.Ended.IsZero(), string(auth.Member)+" "+server.Name)
		}
	}
	for _, t := range st.Tokens.All() {
		token := wire.Credential{Kind: wire.CredentialToken, ID: t.ID, Name: t.Name, Role: string(t.Role), By: t.By}
		add(token, t.Live(st.Time, now), tokenMaker(t.ID))
		for _, k := range t.Keys {
			key := wire.Credential{Kind: wire.CredentialAccessKey, ID: k.ID, Name: t.Name, Role: token.Role, By: k.By}
			add(key, t.Live(st.Time, now))
		}
	}
	return index
}

// cascade is the work of one revocation on what stems from the revoked credential.
type cascade struct {
	h      *Handler
	all    bool // tokens and access keys are revoked too, and not only named
	index  map[string][]*derived
	seen   map[*derived]bool
	result wire.Revoked
}

// revokeDerived follows the revocation of a credential, which makers names. It ends the join tokens that no valid
// credential stands behind any more, and the login that a revoked join token gave.
func (h *Handler) revokeDerived(ctx context.Context, all bool, makers ...string) (*out[wire.Revoked], error) {
	// A caller's request ends with their credential, which may be the revoked one.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Minute)
	defer cancel()
	c := &cascade{
		h: h, all: all, index: indexDerived(h.Record.State(), time.Now()), seen: map[*derived]bool{},
		result: wire.Revoked{Ended: []wire.Credential{}, Remaining: []wire.Credential{}},
	}
	for _, maker := range makers {
		if err := c.visit(ctx, maker, revokedItself); err != nil {
			return nil, fmt.Errorf("it is revoked, but not all that it has made; repeat the request: %w", err)
		}
	}
	return respond(c.result)
}

// standing is what has become of a credential's maker.
type standing int

const (
	revokedItself standing = iota // the request is about it
	makerEnded
	makerValid
	makerSpared // it is the caller's own token or a member, or stems from one
)

func (c *cascade) visit(ctx context.Context, maker string, of standing) error {
	for _, d := range c.index[maker] {
		if c.seen[d] {
			continue
		}
		c.seen[d] = true
		next, err := c.settle(ctx, d, maker, of)
		for i := 0; err == nil && i < len(d.makers); i++ {
			err = c.visit(ctx, d.makers[i], next)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// settle revokes or names one credential, and returns its standing as a maker.
func (c *cascade) settle(ctx context.Context, d *derived, maker string, of standing) (standing, error) {
	caller := callOf(ctx).caller
	if d.Kind == wire.CredentialAccessKey { // It may have ended with its token just now.
		key, token := c.h.Record.State().AccessKey(d.ID)
		d.valid = d.valid && key != nil && token.Revoked.IsZero()
	}
	switch {
	case !d.valid:
		return max(of, makerEnded), nil
	case of == makerSpared, d.Kind == wire.CredentialMember, caller.Kind == auth.ByToken && caller.ID == d.ID:
		c.result.Remaining = append(c.result.Remaining, d.Credential)
		return makerSpared, nil
	case c.all, d.Kind == wire.CredentialJoinToken && of <= makerEnded,
		of == revokedItself && strings.HasPrefix(maker, joinTokenMaker):
		c.result.Ended = append(c.result.Ended, d.Credential)
		return makerEnded, c.h.propose(ctx, revocationOf(callOf(ctx), d.Kind, d.ID))
	}
	c.result.Remaining = append(c.result.Remaining, d.Credential)
	return makerValid, nil
}

// revocationOf returns the command that revokes a token, a join token or an access key.
func revocationOf(c *call, kind, id string) state.Command {
	by, request, from := c.caller.String(), c.requestID, c.caller.From
	switch kind {
	case wire.CredentialJoinToken:
		return state.Command{Enroll: &state.Enroll{RevokeToken: id, By: by, Request: request, From: from}}
	case wire.CredentialAccessKey:
		return state.Command{RevokeAccessKey: &state.RevokeAccessKey{ID: id, By: by, Request: request, From: from}}
	}
	return state.Command{RevokeToken: &state.RevokeToken{ID: id, By: by, Request: request, From: from}}
}
