package cronline

import (
	"reflect"
	"testing"
	"time"
)

func TestStoredListing(t *testing.T) {
	const stored = "crontab 1\n\x00\x00\x00\x00*\x00\x00\x01\xa0\x00\x00\x00\x00" + "\x00\x00\x00\x01\x00\x00\x00\x07" + "\x00\x00\x00\x00\xff\xff\xff\xff"
	want := Listing{At: time.UnixMilli(0x1a0 << 32), Replies: []ListReply{{Key: 7, Failed: true}, {Key: 1<<32 - 1}}}
	if got := ListingOf([]byte(stored)); !reflect.DeepEqual(got, want) || !IsPaused([]byte(stored)) {
		t.Errorf("the checkpoint has %v, want %v and a pause", got, want)
	}
	if got := want.Checkpoint(Pause{IsOn: true}); string(got) != stored {
		t.Errorf("the checkpoint is %q, want %q", got, stored)
	}
}

func TestCrontabWhoseFirstHashBeginsWithTheMarkIsNoSet(t *testing.T) {
	for checkpoint := Header + "*abc"; len(checkpoint) < 40; checkpoint += "abcd" {
		if IsSet([]byte(checkpoint)) {
			t.Errorf("%q counts as a set", checkpoint)
		}
	}
}
