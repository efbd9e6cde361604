package ec2

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	sdk "github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// raw is a request that the SDK's signer signs, and that a test may then change.
type raw struct {
	path, body string // without a body it is a GET
	presigned  bool
	age        time.Duration
	service    string
	after      func(*http.Request)
}

// send returns the status and the body of the answer.
func (a *account) send(c raw) string {
	a.t.Helper()
	method := http.MethodGet
	if c.body != "" {
		method = http.MethodPost
	}
	r, _ := http.NewRequestWithContext(a.t.Context(), method, a.user.URL+c.path, strings.NewReader(c.body))
	r.Header.Set("X-Note", " two  spaces ")
	sum, signer, at := sha256.Sum256([]byte(c.body)), v4.NewSigner(), time.Now().Add(-c.age)
	hash := hex.EncodeToString(sum[:])
	if c.service == "" {
		c.service = "ec2"
	}
	if c.presigned {
		signed, _, _ := signer.PresignHTTP(a.t.Context(), a.key, r, hash, c.service, "r", at)
		r.URL, _ = r.URL.Parse(signed)
	} else if err := signer.SignHTTP(a.t.Context(), a.key, r, hash, c.service, "r", at); err != nil {
		a.t.Fatal(err)
	}
	if c.after != nil {
		c.after(r)
	}
	answer, err := a.user.Cluster.HTTP.Do(r)
	if err != nil {
		a.t.Fatal(err)
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return fmt.Sprint(answer.StatusCode, " ", string(body))
}

func TestSignatures(t *testing.T) {
	a := newAccount(t, "signatures")
	const ask, good, wrong = "Action=DescribeRegions", "200 <regionName>r<", "401 <Code>AuthFailure<"
	const filtered = "/ec2/?" + ask + "&Filter.1.Name=region-name&Filter.1.Value.1=r&Filter.1.Value.10=a+%2B~*%C3%A4"
	query := func(r *http.Request) { r.URL.RawQuery += "&DryRun=true" }
	for name, c := range map[string]struct {
		raw
		want string
	}{
		"a form":       {raw{path: "/ec2", body: ask}, good},
		"a query":      {raw{path: filtered}, good},
		"presigned":    {raw{path: filtered + "&X-Amz-Expires=7200", presigned: true, age: time.Hour}, good},
		"a slow clock": {raw{path: filtered, age: 14 * time.Minute}, good},
		"too old":      {raw{path: filtered, age: 16 * time.Minute}, "400 RequestExpired"},
		"too new":      {raw{path: filtered, age: -16 * time.Minute}, "400 RequestExpired"},
		"expired": {raw{path: filtered + "&X-Amz-Expires=9", presigned: true, age: time.Minute},
			"400 RequestExpired"},
		"for ever":        {raw{path: filtered + "&X-Amz-Expires=604801", presigned: true}, "400 IncompleteSignature"},
		"another service": {raw{path: filtered, service: "s3"}, "400 IncompleteSignature"},
		"unsigned":        {raw{path: filtered, after: func(r *http.Request) { r.Header.Del("Authorization") }}, wrong},
		"another query":   {raw{path: "/ec2/", body: ask, after: query}, wrong},
		"another link":    {raw{path: filtered, presigned: true, after: query}, wrong},
		"another host":    {raw{path: filtered, after: func(r *http.Request) { r.Host = "localhost" }}, wrong},
		"another header":  {raw{path: filtered, after: func(r *http.Request) { r.Header.Set("X-Note", "one") }}, wrong},
		"another body": {raw{path: "/ec2/", body: ask, after: func(r *http.Request) {
			r.Body = io.NopCloser(strings.NewReader(strings.ToUpper(ask)))
		}}, wrong},
		"too large": {raw{path: "/ec2/", body: ask + "&x=" + strings.Repeat("x", 256<<10)},
			"413 RequestEntityTooLarge"},
		"twice":        {raw{path: filtered, body: ask}, "400 InvalidParameterCombination"},
		"no action":    {raw{path: "/ec2/"}, "400 MissingAction"},
		"markup":       {raw{path: "/ec2/", body: "Action=%3Cb%3E%01"}, "400 action &lt;b&gt;\uFFFD is"},
		"another path": {raw{path: "/ec2/v1", body: ask}, "404 InvalidRequest"},
	} {
		status, part, _ := strings.Cut(c.want, " ")
		if got := a.send(c.raw); !strings.HasPrefix(got, status) || !strings.Contains(got, part) {
			t.Errorf("%s: want %s, got %s", name, c.want, got)
		}
	}
	refused(t, "AuthFailure", withKey(t, a.user, a.key.AccessKeyID, "guess").DescribeRegions, nil)
	refused(t, "AuthFailure", withKey(t, a.user, "AKIDEXAMPLE", a.key.SecretAccessKey).DescribeRegions, nil)
	cloudtest.Eventually(t, func() error {
		if history := a.user.Cluster.Run(t, "history", "-all"); !strings.Contains(history, "login") {
			return errors.New("no failed login in the history:\n" + history)
		}
		return nil
	})
}

func TestProjectsAndRoles(t *testing.T) {
	a := newAccount(t, "owner")
	ids, c := a.run(a.launch(1)), a.user.Cluster
	for _, other := range []*account{accountOf(t, c.NewUser(t, "neighbour")), accountOf(t, c.NewAdmin(t, "ops"))} {
		const unknown = "InvalidInstanceID.NotFound"
		equal(t, "instances of others", len(other.instances(nil)), 0)
		refused(t, unknown, other.DescribeInstances, &sdk.DescribeInstancesInput{InstanceIds: ids})
		refused(t, unknown, other.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids})
		refused(t, unknown, other.GetConsoleOutput, &sdk.GetConsoleOutputInput{InstanceId: &ids[0]})
		refused(t, unknown, other.CreateTags, &sdk.CreateTagsInput{Resources: ids, Tags: tags("a", "b")})
	}
	viewer := accountOf(t, c.NewUserWith(t, "owner", "-role", "viewer", "-stack", "owner"))
	equal(t, "the viewer's instances", len(viewer.instances(nil)), 1)
	refused(t, "UnauthorizedOperation", viewer.StopInstances,
		&sdk.StopInstancesInput{InstanceIds: ids, DryRun: new(true)})
	refused(t, "UnauthorizedOperation", viewer.RunInstances, a.launch(1))
	refused(t, "UnauthorizedOperation", viewer.GetConsoleOutput, &sdk.GetConsoleOutputInput{InstanceId: &ids[0]})
}

func TestManagingKeys(t *testing.T) {
	a := newAccount(t, "keys")
	u, c := a.user, a.user.Cluster
	stranger := c.NewUserWith(t, "keys", "-role", "operator", "-stack", "keys")
	as := func(who *cloudtest.User, status int, request, body string) cloudtest.Response {
		t.Helper()
		return who.Do(t, status, request, body, "Authorization", "Bearer "+who.Token)
	}
	made := as(u, 200, "POST /v1/access-keys", "{}")
	second := withKey(t, u, made.Text("id"), made.Text("secret"))
	must(t, second.DescribeRegions, nil)
	as(u, 400, "POST /v1/access-keys", `{"stack": "other"}`)
	as(stranger, 404, "POST /v1/access-keys", `{"token": "`+made.Text("token")+`"}`)
	as(stranger, 404, "DELETE /v1/access-keys/"+made.Text("id"), "")
	equal(t, "a stranger's list", as(stranger, 200, "GET /v1/access-keys", "").Get("keys", 0), nil)
	if list := c.Run(t, "token", "ec2", "list", "-json"); !strings.Contains(list, made.Text("id")) ||
		strings.Contains(list, "secret") {
		t.Errorf("the list: %s", list)
	}
	c.Run(t, "token", "ec2", "revoke", made.Text("id"))
	refused(t, "AuthFailure", second.DescribeRegions, nil)
	must(t, a.DescribeRegions, nil)
	c.Run(t, "token", "revoke", u.ID)
	refused(t, "AuthFailure", a.DescribeRegions, nil)
}

// TestChangingTheSecretsKey has a cluster of its own, whose servers share one key file.
func TestChangingTheSecretsKey(t *testing.T) {
	t.Parallel()
	c := cloudtest.Start(t, cloudtest.Fleet)
	a := accountOf(t, c.NewUser(t, "shop"))
	in := a.launch(1)
	in.UserData = new(base64.StdEncoding.EncodeToString([]byte("#!/bin/sh\n")))
	id := a.run(in)[0]
	admin := c.NewAdmin(t, "ops")
	usage := admin.Do(t, 200, "GET /v1/secrets/keys", "", "Authorization", "Bearer "+admin.Token)
	equal(t, "secrets in force", usage.Get("keys", 0, "in_force"), any(2.0))
	c.Run(t, "server", "key", "rotate", "-add", "-use", "secrets.key")
	cloudtest.Eventually(t, func() error {
		time.Sleep(200 * time.Millisecond) // Each try is a process.
		_, err := c.Try("server", "key", "rotate", "-drop", "secrets.key")
		return err
	})
	leader := c.Leader(t)
	c.KillServer(leader)
	cloudtest.Eventually(t, func() error { _, err := a.DescribeRegions(t.Context(), nil); return err })
	equal(t, "user data", *in.UserData, *must(t, a.DescribeInstanceAttribute,
		&sdk.DescribeInstanceAttributeInput{InstanceId: &id, Attribute: "userData"}).UserData.Value)

	if err := os.Remove(filepath.Join(c.Dir, "secrets.key")); err != nil {
		t.Fatal(err)
	}
	refused(t, "AuthFailure: secrets_key is missing", a.DescribeRegions, nil)
	if _, err := c.Try("token", "ec2", "create", a.user.ID); !strings.Contains(fmt.Sprint(err), "novaplan server key") {
		t.Errorf("without a secrets key: %v", err)
	}
}
