package api

import "slices"

// executor is a Backend that supports ECS Exec.
type executor interface {
	// OpenSession prepares a command in a task, and returns the URL of its output. It returns an error if the task's
	// Exec agent has not connected to Systems Manager.
	OpenSession(task, command string) (url string, err error)
}

func (s *Server) executeCommand(r *request) (any, error) {
	var in struct {
		Cluster, Task, Container, Command string
		Interactive                       bool
	}
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if err := r.checkCluster(in.Cluster); err != nil {
		return nil, err
	}

	current := s.backend.Snapshot(0)
	i := slices.IndexFunc(current.Tasks, func(t Task) bool { return matchesName(in.Task, t.ID) })
	backend, supported := s.backend.(executor)
	switch {
	case !in.Interactive || in.Command == "":
		return nil, newAPIError("InvalidParameterException", "an interactive command is required")
	case i < 0 || (in.Container != "" && in.Container != current.Tasks[i].Container):
		return nil, newAPIError("InvalidParameterException", "the task or its container was not found")
	case !supported || current.Tasks[i].ExecAgent != "RUNNING":
		return nil, newAPIError("InvalidParameterException", "ECS Exec is disabled, or the execute command agent isn't running")
	}

	t := current.Tasks[i]
	url, err := backend.OpenSession(t.ID, in.Command)
	if err != nil {
		return nil, newAPIError("TargetNotConnectedException", "%v", err)
	}

	return object{
		"clusterArn": current.ClusterARN(), "taskArn": current.TaskARN(t.ID), "containerName": t.Container, "interactive": true,
		"session": object{"sessionId": "ecs-execute-command-" + t.ID, "streamUrl": url, "tokenValue": "lab"},
	}, nil
}
