package api

import (
	"cmp"
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// createLink puts the secret into the URL's fragment. Browsers don't send that part, so it reaches no proxy's log, and
// a chat program's preview doesn't use the link up.
func (h *Handler) createLink(ctx context.Context, req *in[wire.LinkRequest]) (*out[wire.Link], error) {
	c := callOf(ctx)
	link, text := auth.NewSession()
	link.Link, link.Owner, link.Parent = true, c.caller.Credential(), c.caller.Session
	var path string
	var err error
	if req.Body.Console == nil {
		path, err = "/#/login/"+text, refuseSession(c.caller, "another login", "novaplan web")
	} else {
		path = "/console.html#" + text
		link.Console, err = h.resolveConsoleScope(c, req.Body.Console)
	}
	if err != nil {
		return nil, err
	}
	if err := h.limitViewerLogins(c.caller); err != nil {
		return nil, err
	}
	made, err := h.commitSession(ctx, &state.CreateSession{
		Session: link, Lifetime: cmp.Or(h.Page.LinkLifetime, defaultLinkLifetime),
		Note: c.sessionNote(link.Console, describeLink(&link)+" made"),
	})
	if err != nil {
		return nil, err
	}
	result := wire.Link{Secret: text, Path: "." + path, Public: h.Page.PublicURL != "", Expires: made.Expires}
	if base := cmp.Or(h.Page.PublicURL, h.Page.URL); base != "" {
		result.URL = base + path
	}
	return respond(result)
}

// resolveConsoleScope checks that the caller may open a console, and that its instance exists.
func (h *Handler) resolveConsoleScope(c *call, console *wire.ConsoleScope) (state.ConsoleScope, error) {
	if refused := operators().forStacks().check(c.caller); refused != nil {
		return state.ConsoleScope{}, refused
	}
	address, err := c.scope.ParseAddress(console.Address)
	if err != nil {
		return state.ConsoleScope{}, err
	}
	instance, ok := h.Planner.State().Instances.Get(string(address))
	if !ok || !c.scope.Widest().Owns(address) {
		return state.ConsoleScope{}, &wire.Error{
			Code: wire.CodeNotFound, Message: fmt.Sprintf("%s runs nowhere; novaplan status lists what does", address),
		}
	}
	return state.ConsoleScope{Address: address, UUID: instance.UUID, Kind: console.Kind}, nil
}

// redeemLink exchanges a link for a session. The history names the browser's own login or certificate, if it has one.
func (h *Handler) redeemLink(ctx context.Context, secret, purpose string) (*out[wire.Session], error) {
	c := callOf(ctx)
	link, err := h.Auth.VerifyLink(secret, c.caller.From)
	if err != nil {
		return nil, loginError(err)
	}
	if err := checkLinkUse(link, purpose, c.caller); err != nil {
		return nil, err
	}
	s, text := auth.NewSession()
	message := fmt.Sprintf("%s, made by %s, opened as session %s", describeLink(link), auth.OwnerOf(link), s.ID)
	command := &state.CreateSession{
		Session: s, Lifetime: h.Page.lifetimeOf(link.Console), Redeem: link.ID,
		Note: c.sessionNote(link.Console, message),
	}
	command.Note.Tenant = link.Owner.Tenant
	if c.caller.Kind == auth.Nobody || c.caller.Tenant != "" && c.caller.Tenant != link.Owner.Tenant {
		command.Note.By = auth.CallerOf(link, "").String()
	}
	if link.Console.Address == "" {
		command.Replace = c.caller.Session
	}
	return h.startSession(ctx, command, text)
}

// checkLinkUse refuses a link of another kind than the page expects, and one that would replace another owner's login:
// any site can send a browser to a link, and its user would then act under a different name without noticing.
func checkLinkUse(link *state.Session, purpose string, browser auth.Caller) error {
	kind, owner := "login", auth.OwnerOf(link)
	if link.Console.Address != "" {
		kind = "console"
	}
	switch {
	case purpose != "" && purpose != kind:
		return &wire.Error{
			Code: wire.CodeInvalid, Message: fmt.Sprintf("this link is for a %s, not for a %s", kind, purpose),
			Detail: []string{"It is still valid. Open it exactly as novaplan printed it."},
		}
	case kind == "login" && browser.Session != "" && browser.Key() != owner.Key():
		return &wire.Error{
			Code: wire.CodeRefused, Message: fmt.Sprintf("you are logged in as %s, and this link is for %s", browser, owner),
			Detail: []string{"It is still valid. Log out and open it again, or open it in a private window."},
		}
	}
	return nil
}

func describeLink(link *state.Session) string {
	if link.Console.Address == "" {
		return "login link " + link.ID
	}
	return "link " + link.ID + " to the " + link.Console.Kind + " console"
}
