package redleader

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestTheAddressIsTheSidecarsOrAnErrorThatQuotesNothing(t *testing.T) {
	for text, want := range map[string]string{
		"":                             "127.0.0.1:9797",
		" HTTP://localhost:7004//\r\n": "localhost:7004",
		"http://[::1]:9797":            "[::1]:9797",
		"none":                         "",
		"127.0.0.1:9797":               "",
		"http://a/leader":              "",
		"http://a?S3cr3t":              "",
		"http://user:S3cr3t@a":         "",
		"redis://:S3cr3t@a:S3cr3t":     "",
	} {
		t.Setenv("REDLEADER_URL", text)
		host, err := new(Client).host()
		if host != want || (err == nil) != (want != "") || strings.Contains(fmt.Sprint(err), "S3cr3t") {
			t.Errorf("%q gives %q and %v", text, host, err)
		}
	}
}

func TestOnlyALeadersAnswerHasATokenAndAValidity(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	sent := time.Now()
	for range 1000 {
		isLeading := random.IntN(2) == 0
		token := 1 + random.Int64N(1<<62)
		validity := time.Duration(random.Uint32()) * time.Millisecond
		body := fmt.Sprintf(`{"later": [1], "leading": %t, "token": %d, "validForMs": %d, "workError": null}`,
			isLeading, token, validity.Milliseconds())

		var want answer
		if isLeading {
			want = answer{isLeading: true, token: token, validity: validity, validUntil: sent.Add(validity)}
		}
		if got, err := readAnswer(strings.NewReader(body), sent); got != want || err != nil {
			t.Fatalf("%s gives %v and %v", body, got, err)
		}
	}
}

func FuzzReadAnswer(f *testing.F) {
	for _, body := range []string{
		`{"leading": true, "token": 7, "validForMs": 4000}`,
		`{"leading": true, "token": null, "validForMs": 4000}`,
		`{"leading": true, "token": 7, "validForMs": -1}`,
		`{"leading": false, "token": 7}`,
		`{"name": "a"}`,
		`<html>`,
	} {
		f.Add(body)
	}

	f.Fuzz(func(t *testing.T, body string) {
		a, err := readAnswer(strings.NewReader(body), time.Now())
		if a.isLeading != (a.token > 0) || a.validity < 0 || err != nil && a != (answer{}) {
			t.Errorf("%q gives %v and %v", body, a, err)
		}
	})
}
