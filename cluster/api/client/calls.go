package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/loop"
)

// Identity describes the controller that responds.
func (c *Client) Identity(ctx context.Context) (wire.Identity, error) {
	var out wire.Identity
	err := c.call(ctx, http.MethodGet, "/v1/identity", nil, &out)
	return out, err
}

// Plan computes a plan without changing anything.
func (c *Client) Plan(ctx context.Context, req wire.PlanRequest) (*wire.Plan, error) {
	out := new(wire.Plan)
	return out, c.queryAcrossHandover(ctx, "/v1/plan", req, out)
}

// Status returns the status of the fleet. A Stale client ignores req and gets the status for the applied spec, because
// only the leader accepts a spec.
func (c *Client) Status(ctx context.Context, req wire.StatusRequest) (*wire.Status, error) {
	out := new(wire.Status)
	if c.stale {
		return out, c.call(ctx, http.MethodGet, "/v1/status", nil, out)
	}
	return out, c.query(ctx, "/v1/status", req, out)
}

// Explain explains the placement of an instance.
func (c *Client) Explain(ctx context.Context, req wire.ExplainRequest) (*wire.Explanation, error) {
	out := new(wire.Explanation)
	return out, c.query(ctx, "/v1/explain", req, out)
}

// Doctor runs all checks on the hosts.
func (c *Client) Doctor(ctx context.Context, req wire.DoctorRequest) (*wire.Report, error) {
	out := new(wire.Report)
	return out, c.query(ctx, "/v1/doctor", req, out)
}

// Takeover rebuilds the record from the hosts and returns the resulting status.
func (c *Client) Takeover(ctx context.Context, req wire.TakeoverRequest) (*wire.Status, error) {
	out := new(wire.Status)
	return out, c.call(ctx, http.MethodPost, "/v1/takeover", req, out)
}

// Cancel stops the work that is under way.
func (c *Client) Cancel(ctx context.Context, req wire.CancelRequest) error {
	return c.call(ctx, http.MethodPost, "/v1/cancel", req, &struct{}{})
}

// Seal seals texts with the cluster's key.
func (c *Client) Seal(ctx context.Context, texts []string) ([]wire.SealedText, error) {
	var out wire.Sealed
	if err := c.queryAcrossHandover(ctx, "/v1/seal", wire.SealRequest{Texts: texts}, &out); err != nil {
		return nil, err
	}
	if len(out.Secrets) != len(texts) {
		return nil, fmt.Errorf("seal: %d secrets came back for %d texts", len(out.Secrets), len(texts))
	}
	return out.Secrets, nil
}

// SecretKeys asks which keys the record's secrets were sealed with.
func (c *Client) SecretKeys(ctx context.Context) (*wire.SecretKeys, error) {
	out := new(wire.SecretKeys)
	return out, c.call(ctx, http.MethodGet, "/v1/secrets/keys", nil, out)
}

// History returns the newest events.
func (c *Client) History(ctx context.Context, limit int) (*wire.History, error) {
	out := new(wire.History)
	return out, c.call(ctx, http.MethodGet, "/v1/history?limit="+strconv.Itoa(limit), nil, out)
}

// HistoryBefore returns the newest events with a lower number than before. For 0 it is History.
func (c *Client) HistoryBefore(ctx context.Context, before uint64, limit int) (*wire.History, error) {
	if before == 0 {
		return c.History(ctx, limit)
	}
	out := new(wire.History)
	return out, c.call(ctx, http.MethodGet, fmt.Sprintf("/v1/history?before=%d&limit=%d", before, limit), nil, out)
}

// Revisions returns the revisions that the record keeps.
func (c *Client) Revisions(ctx context.Context) (*wire.Revisions, error) {
	out := new(wire.Revisions)
	return out, c.call(ctx, http.MethodGet, "/v1/revisions", nil, out)
}

// Diff returns the differences between two revisions.
func (c *Client) Diff(ctx context.Context, from, to uint64) (*wire.Difference, error) {
	out := new(wire.Difference)
	return out, c.call(ctx, http.MethodGet, fmt.Sprintf("/v1/revisions/%d/diff/%d", from, to), nil, out)
}

// PendingPlans returns the plans that wait for approval.
func (c *Client) PendingPlans(ctx context.Context) (*wire.PendingPlans, error) {
	out := new(wire.PendingPlans)
	return out, c.call(ctx, http.MethodGet, "/v1/plans", nil, out)
}

// SubmitPlan stores a plan for later approval and returns its id.
func (c *Client) SubmitPlan(ctx context.Context, req wire.SubmitRequest) (string, error) {
	var out wire.Submitted
	err := c.call(ctx, http.MethodPost, "/v1/plans", req, &out)
	return out.ID, err
}

// DropPlan discards a pending plan. The reason goes into the history.
func (c *Client) DropPlan(ctx context.Context, id, reason string) error {
	return c.call(ctx, http.MethodDelete, "/v1/plans/"+url.PathEscape(id)+"?reason="+url.QueryEscape(reason),
		nil, &struct{}{})
}

// Bootstrap makes the first token.
func (c *Client) Bootstrap(ctx context.Context) (*wire.NewToken, error) {
	out := new(wire.NewToken)
	return out, c.call(ctx, http.MethodPost, "/v1/tokens/bootstrap", nil, out)
}

// CreateToken creates a token. If a response is lost, and the secret with it, CreateToken revokes that token and
// creates another.
func (c *Client) CreateToken(ctx context.Context, req wire.TokenRequest) (*wire.NewToken, error) {
	for range tokenTries {
		out := new(wire.NewToken)
		header := http.Header{"Idempotency-Key": {rand.Text()}}
		err := c.callWithHeader(ctx, http.MethodPost, "/v1/tokens", req, header, out)
		if err != nil || !out.Repeated {
			return out, err
		}
		if err := c.RevokeToken(ctx, out.ID); err != nil {
			return nil, fmt.Errorf("token %s was made and its secret was lost with an answer; revoke it: %w",
				out.ID, err)
		}
	}
	return nil, errors.New("the answers with the tokens' secrets are lost again and again")
}

// tokenTries limits the attempts of CreateToken.
const tokenTries = 3

// Tokens returns the tokens, without their secrets.
func (c *Client) Tokens(ctx context.Context) (*wire.Tokens, error) {
	out := new(wire.Tokens)
	return out, c.call(ctx, http.MethodGet, "/v1/tokens", nil, out)
}

// RevokeToken revokes a token with immediate effect.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, "/v1/tokens/"+url.PathEscape(id), nil, &struct{}{})
}

// CreateAccessKey makes an access key for EC2 clients. Only this answer has its secret.
func (c *Client) CreateAccessKey(ctx context.Context, req wire.AccessKeyRequest) (*wire.AccessKey, error) {
	out := new(wire.AccessKey)
	return out, c.call(ctx, http.MethodPost, "/v1/access-keys", req, out)
}

// AccessKeys returns the access keys that the caller manages, without their secrets.
func (c *Client) AccessKeys(ctx context.Context) (*wire.AccessKeys, error) {
	out := new(wire.AccessKeys)
	return out, c.call(ctx, http.MethodGet, "/v1/access-keys", nil, out)
}

// RevokeAccessKey revokes an access key with immediate effect.
func (c *Client) RevokeAccessKey(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, "/v1/access-keys/"+url.PathEscape(id), nil, &struct{}{})
}

// Settings returns the cluster's settings.
func (c *Client) Settings(ctx context.Context) (*wire.Settings, error) {
	out := new(wire.Settings)
	return out, c.call(ctx, http.MethodGet, "/v1/settings", nil, out)
}

// SetSettings replaces all settings if s has both AutoApply and a cap; otherwise omitted settings keep their values.
// Use ReplaceSettings to detect concurrent changes.
func (c *Client) SetSettings(ctx context.Context, s wire.Settings) error {
	return c.call(ctx, http.MethodPut, "/v1/settings", s, new(wire.Settings))
}

// Tasks returns the background tasks of the members.
func (c *Client) Tasks(ctx context.Context) (*wire.Tasks, error) {
	out := new(wire.Tasks)
	return out, c.call(ctx, http.MethodGet, "/v1/tasks", nil, out)
}

// Members returns the members of the cluster.
func (c *Client) Members(ctx context.Context) (*wire.Members, error) {
	out := new(wire.Members)
	return out, c.call(ctx, http.MethodGet, "/v1/members", nil, out)
}

// RemoveMember removes a member permanently. A leader steps down before it is removed, so the request is repeated with
// the next leader. If a response is lost, the removal counts as done once the member is no longer listed.
func (c *Client) RemoveMember(ctx context.Context, id string) error {
	return c.removeMember(ctx, id, new(wire.Revoked))
}

func (c *Client) removeMember(ctx context.Context, id string, out *wire.Revoked) error {
	tries := 0
	before, err := c.Members(ctx)
	for ; shouldFailOver(err) && tries < removeTries; tries++ {
		if err := loop.Sleep(ctx, resumePause); err != nil {
			return err
		}
		before, err = c.Members(ctx)
	}
	if err != nil {
		return err
	}
	there := hasMember(before, id)
	for tries = 0; ; {
		err := c.call(ctx, http.MethodDelete, "/v1/members/"+url.PathEscape(id), nil, out)
		if err == nil {
			return nil
		}
		if there && tries > 0 && !shouldFailOver(err) && c.isGone(ctx, id) {
			return nil
		}
		if tries++; !shouldFailOver(err) || tries > removeTries {
			return err
		}
		if err := loop.Sleep(ctx, resumePause); err != nil {
			return err
		}
	}
}

// removeTries is how often RemoveMember retries while leadership changes.
const removeTries = 20

// isGone reports whether the cluster has no member of that name any more.
func (c *Client) isGone(ctx context.Context, id string) bool {
	list, err := c.Members(ctx)
	return err == nil && !hasMember(list, id)
}

func hasMember(list *wire.Members, id string) bool {
	return slices.ContainsFunc(list.Members, func(m wire.Member) bool { return m.ID == id })
}

// TransferLeadership makes the member id the leader, or the most suitable member if id is empty.
func (c *Client) TransferLeadership(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodPost, "/v1/members/lead?id="+url.QueryEscape(id), nil, &struct{}{})
}

// SaveSnapshot copies an archive of the record to w.
func (c *Client) SaveSnapshot(ctx context.Context, w io.Writer) error {
	resp, err := c.do(ctx, http.MethodGet, "/v1/snapshot", nil, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(w, resp.Body)
	return err
}

// RestoreSnapshot replaces the record with the one in an archive.
func (c *Client) RestoreSnapshot(ctx context.Context, archive []byte) error {
	header := http.Header{"Content-Type": {"application/octet-stream"}}
	for _, base := range c.endpoints.inOrder() {
		resp, err := c.sendWithRetry(ctx, base, http.MethodPut, "/v1/snapshot", archive, header)
		if err != nil && shouldFailOver(err) {
			continue
		}
		if err == nil {
			resp.Body.Close()
		}
		return err
	}
	return errors.New("no member takes the snapshot: there is no leader")
}

// Console connects to an instance's serial port, beginning with up to back bytes of earlier output. With force it
// disconnects the current user. Closing the stream ends the connection.
func (c *Client) Console(ctx context.Context, address string, force bool, back int64) (io.ReadWriteCloser, error) {
	query := url.Values{"address": {address}, "back": {strconv.FormatInt(back, 10)}}
	if force {
		query.Set("force", "true")
	}
	stream, _, err := c.upgradeToConsole(ctx, query)
	return stream, err
}

// Display connects to an instance's VNC server. It also returns the names of any other viewers that are connected
// through the same member. The caller closes the stream.
func (c *Client) Display(ctx context.Context, address string) (stream io.ReadWriteCloser, others string, err error) {
	stream, header, err := c.upgradeToConsole(ctx, url.Values{"address": {address}, "kind": {"vnc"}})
	return stream, header.Get(wire.ViewersHeader), err
}

// SPICE is Display for one channel of an instance's SPICE server.
func (c *Client) SPICE(ctx context.Context, address string) (stream io.ReadWriteCloser, others string, err error) {
	stream, header, err := c.upgradeToConsole(ctx, url.Values{"address": {address}, "kind": {"spice"}})
	return stream, header.Get(wire.ViewersHeader), err
}

// upgradeToConsole sends a console request and returns the upgraded connection.
func (c *Client) upgradeToConsole(ctx context.Context, query url.Values) (io.ReadWriteCloser, http.Header, error) {
	resp, err := c.do(ctx, http.MethodPost, "/v1/console?"+query.Encode(), nil, http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {"novaplan-console/1"},
	})
	if err != nil {
		return nil, nil, err
	}
	stream, ok := resp.Body.(io.ReadWriteCloser)
	if !ok || resp.StatusCode != http.StatusSwitchingProtocols {
		resp.Body.Close()
		return nil, nil, errors.New("console: the connection can't be written to")
	}
	return stream, resp.Header, nil
}
