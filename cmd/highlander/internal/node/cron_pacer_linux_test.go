package node

import (
	"bufio"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

func TestCommandComputesWhileADescendantDoes(t *testing.T) {
	suite.NeedCI(t)
	cmd := exec.Command("sh", "-c", "exec 3<&0; (echo; read line <&3; while :; do :; done) & wait")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := cmd.StdinPipe()
	suite.Must(t, err)
	output, err := cmd.StdoutPipe()
	suite.Must(t, err)
	suite.Must(t, cmd.Start())
	t.Cleanup(func() {
		suite.Must(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL))
		_ = cmd.Wait() // it was killed
	})
	await := func(want bool) {
		for end := time.Now().Add(suite.Timeout); isComputing(cmd.Process.Pid) != want; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("isComputing never returned %t", want)
			}
		}
	}

	_, err = bufio.NewReader(output).ReadByte()
	suite.Must(t, err)
	await(false)
	suite.Must(t, input.Close())
	await(true)
}
