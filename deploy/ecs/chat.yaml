# The demo chat on Fargate Spot behind a Network Load Balancer: two tasks of a quarter of a CPU and 512 MiB that find each other
# by a DNS name of AWS Cloud Map, keep what was said in DynamoDB, and move their WebSockets to each other when they are replaced.
#
#   deploy/ecs/up chat
#
# deploys it with all it needs. By hand, where the network is there already:
#
#   aws cloudformation deploy --template-file deploy/ecs/dynamodb.yaml --stack-name chat-journal --capabilities CAPABILITY_IAM \
#     --parameter-overrides TableName=chat
#   aws cloudformation deploy --template-file deploy/ecs/chat.yaml --stack-name chat --capabilities CAPABILITY_IAM \
#     --parameter-overrides Image=<account>.dkr.ecr.<region>.amazonaws.com/demo-chat:<tag> Vpc=vpc-… Subnets=subnet-…,subnet-…
#
# How to run it: docs/how-to/chat.md
AWSTemplateFormatVersion: "2010-09-09"
Description: Holdfast's demo chat on ECS Fargate Spot behind a Network Load Balancer

Metadata:
  AWS::CloudFormation::Interface:
    ParameterGroups:
      - Label: {default: What to run}
        Parameters: [Image, DesiredCount, Size, CpuArchitecture, Spot]
      - Label: {default: Where}
        Parameters: [Vpc, Subnets, AssignPublicIp, BalancerSubnets, Scheme, ClientCidr, ClientCidrIpv6, Certificate, Origins, Namespace]
      - Label: {default: State and secrets}
        Parameters: [Table, NewClusterEnabled, CredentialsKey, TableKey, SecondTableKey, LogsKey]
      - Label: {default: Operators}
        Parameters: [AlarmEmail, Exec, LogRetentionDays]

Parameters:
  Image:
    Type: String
    Description: Container image of the chat
    AllowedPattern: .+
    ConstraintDescription: name an image
  DesiredCount:
    Type: Number
    Default: 2
    MinValue: 0
    MaxValue: 8 # which is how many addresses a DNS answer of Cloud Map has
    Description: Tasks at rest
  Size:
    Type: String
    Default: tiny
    AllowedValues: [tiny, small]
    Description: 256/512 or 512/1024 CPU units and MiB
  CpuArchitecture:
    Type: String
    Default: X86_64
    AllowedValues: [X86_64, ARM64]
  Spot:
    Type: String
    Default: "true"
    AllowedValues: ["true", "false"]
    Description: Run on Fargate Spot, whose tasks are stopped with two minutes' notice
  Vpc:
    Type: AWS::EC2::VPC::Id
  Subnets:
    Type: List<AWS::EC2::Subnet::Id>
    Description: Subnets of the tasks, one for each zone, three at best, with a route to the AWS APIs by NAT or VPC endpoints
  BalancerSubnets:
    Type: CommaDelimitedList
    Default: ""
    Description: Subnets of the load balancer, in the zones of Subnets; empty for those of the tasks
  Scheme:
    Type: String
    Default: internal
    AllowedValues: [internal, internet-facing]
    Description: Who can reach the load balancer; internet-facing wants public subnets, for the load balancer only. To change it, take the service down first
  Certificate:
    Type: String
    Default: ""
    AllowedPattern: (arn:[a-z-]+:acm:.+)?
    ConstraintDescription: the ARN of a certificate of ACM, or nothing
    Description: Certificate for https and wss at port 443; without one it is http and ws at port 80, for tests only
  Origins:
    Type: String
    Default: ""
    Description: Hosts whose pages may connect besides the chat's own, separated by commas
  Namespace:
    Type: String
    Default: test.demo-chat.local
    AllowedPattern: "[a-z0-9-]+([.][a-z0-9-]+)+"
    ConstraintDescription: a DNS name such as test.demo-chat.local
    Description: Private DNS namespace; the tasks are the addresses of chat.<namespace>
  ClientCidr:
    Type: String
    Default: 10.0.0.0/8
    AllowedPattern: (\d{1,3}\.){3}\d{1,3}/\d{1,2}
    ConstraintDescription: an IPv4 range such as 10.0.0.0/8
    Description: From where the load balancer takes connections
  ClientCidrIpv6:
    Type: String
    Default: ""
    AllowedPattern: ([0-9a-fA-F:]+/\d{1,3})?
    ConstraintDescription: an IPv6 range such as ::/0, or nothing
    Description: The same for IPv6, which the subnets of the load balancer must have then; empty for IPv4 only
  AssignPublicIp:
    Type: String
    Default: DISABLED
    AllowedValues: [ENABLED, DISABLED]
    Description: ENABLED when the subnets are public and have no NAT
  Table:
    Type: String
    Default: chat
    AllowedPattern: "[A-Za-z0-9_.-]{3,255}"
    ConstraintDescription: 3 to 255 letters, digits, '_', '.' or '-'
    Description: DynamoDB table that dynamodb.yaml made
  NewClusterEnabled:
    Type: String
    Default: "true"
    AllowedValues: ["true", "false"]
    Description: May tasks form a new cluster when they find none? The claim in the store keeps two from being formed either way
  CredentialsKey:
    Type: String
    Default: ""
    AllowedPattern: (arn:[a-z-]+:kms:.+:key/.+)?
    ConstraintDescription: the ARN of a key of KMS, or nothing
    Description: ARN of a KMS key of your own for the secret that signs tokens; empty for that of AWS
  TableKey:
    Type: String
    Default: ""
    AllowedPattern: (arn:[a-z-]+:kms:.+:key/.+)?
    ConstraintDescription: the ARN of a key of KMS, or nothing
    Description: ARN of the KMS key of the DynamoDB table, if it has one of your own; empty for that of AWS
  SecondTableKey:
    Type: String
    Default: ""
    AllowedPattern: (arn:[a-z-]+:kms:.+:key/.+)?
    ConstraintDescription: the ARN of a key of KMS, or nothing
    Description: ARN of another KMS key that tasks may use while the key of the table changes; deploy/ecs/up sets it
  LogsKey:
    Type: String
    Default: ""
    AllowedPattern: (arn:[a-z-]+:kms:.+:key/.+)?
    ConstraintDescription: the ARN of a key of KMS, or nothing
    Description: ARN of a KMS key for the log group, whose policy lets CloudWatch Logs use it; empty for that of AWS
  AlarmEmail:
    Type: String
    Default: ""
    AllowedPattern: ([^@ ]+@[^@ ]+)?
    ConstraintDescription: an address, or nothing
    Description: Who gets the alarms, after confirming the first mail; more can subscribe to the topic
  Exec:
    Type: String
    Default: "false"
    AllowedValues: ["true", "false"]
    Description: Let operators run holdfast in the tasks and open the dashboard, by ECS Exec and Session Manager
  LogRetentionDays:
    Type: Number
    Default: 30
    AllowedValues: [1, 3, 5, 7, 14, 30, 60, 90, 180, 365]

Conditions:
  IsTiny: !Equals [!Ref Size, tiny]
  OnSpot: !Equals [!Ref Spot, "true"]
  Encrypted: !Not [!Equals [!Ref Certificate, ""]]
  OwnBalancerSubnets: !Not [!Equals [!Join ["", !Ref BalancerSubnets], ""]]
  DualStack: !Not [!Equals [!Ref ClientCidrIpv6, ""]]
  HasCredentialsKey: !Not [!Equals [!Ref CredentialsKey, ""]]
  HasTableKey: !Not [!Equals [!Ref TableKey, ""]]
  HasSecondTableKey: !Not [!Equals [!Ref SecondTableKey, ""]]
  HasLogsKey: !Not [!Equals [!Ref LogsKey, ""]]
  HasAlarmEmail: !Not [!Equals [!Ref AlarmEmail, ""]]
  WithExec: !Equals [!Ref Exec, "true"]

Resources:
  Cluster:
    Type: AWS::ECS::Cluster
    Properties:
      CapacityProviders: [FARGATE, FARGATE_SPOT]

  Logs:
    Type: AWS::Logs::LogGroup
    DeletionPolicy: Delete
    UpdateReplacePolicy: Delete
    Properties:
      RetentionInDays: !Ref LogRetentionDays
      KmsKeyId: !If [HasLogsKey, !Ref LogsKey, !Ref AWS::NoValue]

  # <service>.<environment>.<application>.local, as Copilot names it: every task is one address.
  DnsNamespace:
    Type: AWS::ServiceDiscovery::PrivateDnsNamespace
    Properties:
      Name: !Ref Namespace
      Vpc: !Ref Vpc
  DnsName:
    Type: AWS::ServiceDiscovery::Service
    Properties:
      Name: chat
      NamespaceId: !Ref DnsNamespace
      DnsConfig:
        RoutingPolicy: MULTIVALUE
        DnsRecords:
          - {Type: A, TTL: 5}
      HealthCheckCustomConfig: {FailureThreshold: 1}

  # Signs the tokens of clients. To replace it, write "old new", then "new old", then "new", and deploy in between.
  TokenSecret:
    Type: AWS::SecretsManager::Secret
    Properties:
      Description: Signs the tokens of the chat's clients
      GenerateSecretString: {PasswordLength: 64, ExcludePunctuation: true}
      KmsKeyId: !If [HasCredentialsKey, !Ref CredentialsKey, !Ref AWS::NoValue]

  # Read when a task starts. Set it to "false" after the first start to have a human decide about the next.
  NewCluster:
    Type: AWS::SSM::Parameter
    Properties:
      Name: !Sub ${AWS::StackName}-new-cluster-enabled
      Type: String
      AllowedPattern: ^(true|false)$
      Value: !Ref NewClusterEnabled
      Description: May tasks form a new cluster when they find none?

  ExecutionRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: ecs-tasks.amazonaws.com}
            Action: sts:AssumeRole
            Condition:
              StringEquals: {"aws:SourceAccount": !Ref AWS::AccountId}
      ManagedPolicyArns:
        - !Sub arn:${AWS::Partition}:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy
      Policies:
        - PolicyName: parameters
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: ssm:GetParameters
                Resource: !Sub arn:${AWS::Partition}:ssm:${AWS::Region}:${AWS::AccountId}:parameter/${NewCluster}
              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: !Ref TokenSecret
              - !If
                - HasCredentialsKey
                - Effect: Allow
                  Action: kms:Decrypt
                  Resource: !Ref CredentialsKey
                - !Ref AWS::NoValue

  TaskRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: ecs-tasks.amazonaws.com}
            Action: sts:AssumeRole
            Condition:
              StringEquals: {"aws:SourceAccount": !Ref AWS::AccountId}
      Policies:
        - PolicyName: journal
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action:
                  - dynamodb:BatchGetItem
                  - dynamodb:ConditionCheckItem
                  - dynamodb:DescribeTable
                  - dynamodb:GetItem
                  - dynamodb:PutItem
                  - dynamodb:Query
                  - dynamodb:Scan # to list entities and to check their reminders
                  - dynamodb:UpdateItem
                Resource:
                  - !Sub arn:${AWS::Partition}:dynamodb:${AWS::Region}:${AWS::AccountId}:table/${Table}
                  - !Sub arn:${AWS::Partition}:dynamodb:${AWS::Region}:${AWS::AccountId}:table/${Table}/index/*
              - !If
                - HasTableKey
                - Effect: Allow
                  Action: [kms:Decrypt, kms:DescribeKey, kms:Encrypt, kms:GenerateDataKey*, kms:ReEncrypt*]
                  Resource: !Ref TableKey
                  Condition:
                    StringEquals: {"kms:ViaService": !Sub "dynamodb.${AWS::Region}.amazonaws.com"}
                - !Ref AWS::NoValue
              - !If
                - HasSecondTableKey
                - Effect: Allow
                  Action: [kms:Decrypt, kms:DescribeKey, kms:Encrypt, kms:GenerateDataKey*, kms:ReEncrypt*]
                  Resource: !Ref SecondTableKey
                  Condition:
                    StringEquals: {"kms:ViaService": !Sub "dynamodb.${AWS::Region}.amazonaws.com"}
                - !Ref AWS::NoValue
        # DNS finds the nodes. Asked about silent ones, ECS proves that they have stopped; and a task is protected while rooms move.
        - PolicyName: own-tasks
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [ecs:DescribeTasks, ecs:UpdateTaskProtection]
                Resource: !Sub arn:${AWS::Partition}:ecs:${AWS::Region}:${AWS::AccountId}:task/${Cluster}/*
              # What ECS Exec's agent asks for; these actions know no resources.
              - !If
                - WithExec
                - Effect: Allow
                  Action:
                    - ssmmessages:CreateControlChannel
                    - ssmmessages:CreateDataChannel
                    - ssmmessages:OpenControlChannel
                    - ssmmessages:OpenDataChannel
                  Resource: "*"
                - !Ref AWS::NoValue

  BalancerGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: What reaches the load balancer
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - {IpProtocol: tcp, FromPort: !If [Encrypted, 443, 80], ToPort: !If [Encrypted, 443, 80], CidrIp: !Ref ClientCidr, Description: browsers}
  ByIpv6:
    Type: AWS::EC2::SecurityGroupIngress
    Condition: DualStack
    Properties:
      GroupId: !GetAtt BalancerGroup.GroupId
      CidrIpv6: !Ref ClientCidrIpv6
      IpProtocol: tcp
      FromPort: !If [Encrypted, 443, 80]
      ToPort: !If [Encrypted, 443, 80]
      Description: browsers

  TaskGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: What reaches the tasks
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - {IpProtocol: tcp, FromPort: 9001, ToPort: 9001, SourceSecurityGroupId: !GetAtt BalancerGroup.GroupId, Description: pages and WebSockets}
        - {IpProtocol: tcp, FromPort: 9002, ToPort: 9002, SourceSecurityGroupId: !GetAtt BalancerGroup.GroupId, Description: health checks}

  # Among themselves only: nobody else has any business at the cluster port.
  BetweenTasks:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      GroupId: !GetAtt TaskGroup.GroupId
      SourceSecurityGroupId: !GetAtt TaskGroup.GroupId
      IpProtocol: tcp
      FromPort: 25520
      ToPort: 25520
      Description: between nodes
  BootstrapBetweenTasks:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      GroupId: !GetAtt TaskGroup.GroupId
      SourceSecurityGroupId: !GetAtt TaskGroup.GroupId
      IpProtocol: tcp
      FromPort: 9002
      ToPort: 9002
      Description: bootstrap between nodes

  Balancer:
    Type: AWS::ElasticLoadBalancingV2::LoadBalancer
    Properties:
      Type: network
      Scheme: !Ref Scheme
      IpAddressType: !If [DualStack, dualstack, ipv4]
      Subnets: !If [OwnBalancerSubnets, !Ref BalancerSubnets, !Ref Subnets]
      SecurityGroups: [!GetAtt BalancerGroup.GroupId]
      LoadBalancerAttributes:
        - {Key: load_balancing.cross_zone.enabled, Value: "true"}

  Target:
    Type: AWS::ElasticLoadBalancingV2::TargetGroup
    Properties:
      VpcId: !Ref Vpc
      TargetType: ip
      Protocol: TCP
      Port: 9001
      # Whether to send requests to a node, and not whether to replace it: see HealthCheckGracePeriodSeconds of the service.
      HealthCheckProtocol: HTTP
      HealthCheckPort: "9002"
      HealthCheckPath: /ready
      HealthCheckIntervalSeconds: 5
      HealthCheckTimeoutSeconds: 3
      HealthyThresholdCount: 2
      UnhealthyThresholdCount: 2
      Matcher: {HttpCode: "200"}
      TargetGroupAttributes:
        # A WebSocket stays with its task until the task tells it to go. New connections were seen to arrive for two minutes after the deregistration of a target.
        - {Key: deregistration_delay.timeout_seconds, Value: "150"}
        - {Key: deregistration_delay.connection_termination.enabled, Value: "false"}
        # A node that leaves is not ready, but still serves: its connections must not be reset.
        - {Key: target_health_state.unhealthy.connection_termination.enabled, Value: "false"}
        - {Key: target_health_state.unhealthy.draining_interval_seconds, Value: "120"}
        - {Key: preserve_client_ip.enabled, Value: "false"}

  Listener:
    Type: AWS::ElasticLoadBalancingV2::Listener
    Properties:
      LoadBalancerArn: !Ref Balancer
      Protocol: !If [Encrypted, TLS, TCP]
      Port: !If [Encrypted, 443, 80]
      Certificates: !If [Encrypted, [{CertificateArn: !Ref Certificate}], !Ref AWS::NoValue]
      SslPolicy: !If [Encrypted, ELBSecurityPolicy-TLS13-1-2-2021-06, !Ref AWS::NoValue]
      DefaultActions:
        - {Type: forward, TargetGroupArn: !Ref Target}

  Task:
    Type: AWS::ECS::TaskDefinition
    Properties:
      RequiresCompatibilities: [FARGATE]
      NetworkMode: awsvpc
      Cpu: !If [IsTiny, "256", "512"]
      Memory: !If [IsTiny, "512", "1024"]
      RuntimePlatform: {CpuArchitecture: !Ref CpuArchitecture, OperatingSystemFamily: LINUX}
      ExecutionRoleArn: !GetAtt ExecutionRole.Arn
      TaskRoleArn: !GetAtt TaskRole.Arn
      Volumes:
        - {Name: tmp} # on the task's ephemeral storage
      ContainerDefinitions:
        - Name: chat
          Image: !Ref Image
          Essential: true
          User: "65532:65532"
          # The agent of ECS Exec needs a root that can be written to, and somebody who reaps what it starts. The chat needs neither, and
          # its user may write to /data and /tmp only.
          ReadonlyRootFilesystem: !If [WithExec, false, true]
          MountPoints:
            - {SourceVolume: tmp, ContainerPath: /tmp} # the image's VOLUME makes the user its owner
          LinuxParameters: {InitProcessEnabled: !If [WithExec, true, false]}
          # The longest that Fargate allows; the chat stops within 110 s.
          StopTimeout: 120
          PortMappings:
            - {ContainerPort: 9001, Protocol: tcp}
            - {ContainerPort: 9002, Protocol: tcp}
            - {ContainerPort: 25520, Protocol: tcp}
          HealthCheck:
            Command: [CMD, /demo-chat, healthcheck]
            Interval: 5
            Timeout: 4
            Retries: 3
            StartPeriod: 60
          Environment:
            - {Name: HOLDFAST_CHAT_QUERY, Value: !Sub "chat.${Namespace}"}
            - {Name: HOLDFAST_CHAT_POLLING_INTERVAL, Value: 5s}
            # One is enough to begin, since the claim in the store lets one cluster form only. A number that followed DesiredCount would
            # replace every task when it changes.
            - {Name: HOLDFAST_REQUIRED_CONTACT_POINTS, Value: "1"}
            - {Name: HOLDFAST_STABLE_MARGIN, Value: 10s} # two answers of DNS
            - {Name: HOLDFAST_STORE, Value: !Sub "dynamodb://${Table}?region=${AWS::Region}"}
            - {Name: HOLDFAST_CHAT_ORIGINS, Value: !Ref Origins}
            # The collector works harder before the task runs out.
            - {Name: GOMEMLIMIT, Value: !If [IsTiny, 400MiB, 850MiB]}
            - {Name: HOLDFAST_SHUTDOWN_DEADLINE, Value: 110s}
            - {Name: HOLDFAST_STOP_TIMEOUT, Value: 120s} # StopTimeout, which ECS does not tell
          Secrets:
            - {Name: HOLDFAST_NEW_CLUSTER_ENABLED, ValueFrom: !Ref NewCluster}
            - {Name: HOLDFAST_CHAT_TOKEN_SECRET, ValueFrom: !Ref TokenSecret}
          LogConfiguration:
            LogDriver: awslogs
            Options:
              awslogs-group: !Ref Logs
              awslogs-region: !Ref AWS::Region
              awslogs-stream-prefix: chat
              mode: non-blocking
              max-buffer-size: 4m

  Service:
    Type: AWS::ECS::Service
    DependsOn: [Listener, BetweenTasks, BootstrapBetweenTasks]
    Properties:
      ServiceName: !Ref AWS::StackName
      Cluster: !Ref Cluster
      TaskDefinition: !Ref Task
      DesiredCount: !Ref DesiredCount
      CapacityProviderStrategy:
        - {CapacityProvider: !If [OnSpot, FARGATE_SPOT, FARGATE], Weight: 1}
      PlatformVersion: "1.4.0"
      # For ever: ECS replaces what has ended, and nothing else. Otherwise it would replace whoever fails the load balancer's check, and
      # a node that is not ready waits, for a cluster, for the store or for an operator, and recovers by itself. One that hangs ends itself.
      HealthCheckGracePeriodSeconds: 2147483647
      EnableExecuteCommand: !If [WithExec, true, false]
      PropagateTags: SERVICE
      EnableECSManagedTags: true
      # Zones that differ by two tasks move one, which is a rolling update of one: no request fails, and shards move once.
      AvailabilityZoneRebalancing: ENABLED
      DeploymentConfiguration:
        MinimumHealthyPercent: 100
        MaximumPercent: 200
        DeploymentCircuitBreaker: {Enable: true, Rollback: true} # counts tasks that end
        Alarms: {AlarmNames: [!Ref UnhealthyTargets], Enable: true, Rollback: true} # knows of those that never get ready
      NetworkConfiguration:
        AwsvpcConfiguration:
          AssignPublicIp: !Ref AssignPublicIp
          Subnets: !Ref Subnets
          SecurityGroups: [!GetAtt TaskGroup.GroupId]
      LoadBalancers:
        - {ContainerName: chat, ContainerPort: 9001, TargetGroupArn: !Ref Target}
      ServiceRegistries:
        - {RegistryArn: !GetAtt DnsName.Arn}

  # CloudWatch may not use the key that AWS manages for SNS, and alarms would not arrive.
  AlarmKey:
    Type: AWS::KMS::Key
    Properties:
      Description: !Sub Alarms of ${AWS::StackName}
      EnableKeyRotation: true
      PendingWindowInDays: 7
      KeyPolicy:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}
            Action: kms:*
            Resource: "*"
          - Effect: Allow
            Principal: {Service: cloudwatch.amazonaws.com}
            Action: [kms:Decrypt, kms:GenerateDataKey*]
            Resource: "*"
            Condition:
              StringEquals: {"aws:SourceAccount": !Ref AWS::AccountId}
  Alarms:
    Type: AWS::SNS::Topic
    Properties:
      KmsMasterKeyId: !Ref AlarmKey
  AlarmMail:
    Type: AWS::SNS::Subscription
    Condition: HasAlarmEmail
    Properties:
      TopicArn: !Ref Alarms
      Protocol: email
      Endpoint: !Ref AlarmEmail
  UnhealthyTargets:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A task was not ready for five minutes
      Namespace: AWS/NetworkELB
      MetricName: UnHealthyHostCount
      Dimensions:
        - {Name: LoadBalancer, Value: !GetAtt Balancer.LoadBalancerFullName}
        - {Name: TargetGroup, Value: !GetAtt Target.TargetGroupFullName}
      Statistic: Minimum
      Period: 60
      EvaluationPeriods: 5
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]
  NoHealthyTargets:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: No task is ready
      Namespace: AWS/NetworkELB
      MetricName: HealthyHostCount
      Dimensions:
        - {Name: LoadBalancer, Value: !GetAtt Balancer.LoadBalancerFullName}
        - {Name: TargetGroup, Value: !GetAtt Target.TargetGroupFullName}
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: LessThanThreshold
      TreatMissingData: breaching
      AlarmActions: [!Ref Alarms]
  MemoryHigh:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Tasks use nine tenths of their memory
      Namespace: AWS/ECS
      MetricName: MemoryUtilization
      Dimensions:
        - {Name: ClusterName, Value: !Ref Cluster}
        - {Name: ServiceName, Value: !GetAtt Service.Name}
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 3
      Threshold: 90
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

Outputs:
  AlarmTopic:
    Description: Where alarms go
    Value: !Ref Alarms
  Address:
    Description: Where the page is
    Value: !If [Encrypted, !Sub "https://${Balancer.DNSName}", !Sub "http://${Balancer.DNSName}"]
  Query:
    Description: DNS name whose addresses are those of the tasks
    Value: !Sub chat.${Namespace}
  ClusterName:
    Value: !Ref Cluster
  ServiceName:
    Value: !GetAtt Service.Name
  LogGroup:
    Description: Where the tasks log
    Value: !Ref Logs
  NewClusterParameter:
    Description: Whether tasks may form a new cluster
    Value: !Ref NewCluster
