# Creates a VPC (10.20.0.0/16) with a public and a private subnet in each of three zones. Load balancers use the public subnets,
# and tasks use the private ones. Tasks reach DynamoDB and S3 through VPC endpoints, and other AWS APIs through their zone's NAT gateway.
#
#   aws cloudformation deploy --template-file deploy/ecs/network.yaml --stack-name bank-network
AWSTemplateFormatVersion: "2010-09-09"
Description: A network for Holdfast services on ECS Fargate

Parameters:
  Nat:
    Type: String
    Default: "true"
    AllowedValues: ["true", "false"]
    Description: Whether to create a NAT gateway in each zone. Without them, tasks must run in the public subnets with AssignPublicIp=ENABLED

Conditions:
  WithNat: !Equals [!Ref Nat, "true"]

Resources:
  Vpc:
    Type: AWS::EC2::VPC
    Properties:
      CidrBlock: 10.20.0.0/16
      EnableDnsSupport: true
      EnableDnsHostnames: true
      Tags: [{Key: Name, Value: !Ref AWS::StackName}]
  Internet:
    Type: AWS::EC2::InternetGateway
  Attachment:
    Type: AWS::EC2::VPCGatewayAttachment
    Properties:
      VpcId: !Ref Vpc
      InternetGatewayId: !Ref Internet

  PublicA:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !Select [0, !GetAZs ""]
      CidrBlock: 10.20.1.0/24
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} public a"}]
  PublicB:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !Select [1, !GetAZs ""]
      CidrBlock: 10.20.2.0/24
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} public b"}]
  PublicC:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !Select [2, !GetAZs ""]
      CidrBlock: 10.20.3.0/24
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} public c"}]
  PrivateA:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !Select [0, !GetAZs ""]
      CidrBlock: 10.20.4.0/24
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} private a"}]
  PrivateB:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !Select [1, !GetAZs ""]
      CidrBlock: 10.20.5.0/24
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} private b"}]
  PrivateC:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !Select [2, !GetAZs ""]
      CidrBlock: 10.20.6.0/24
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} private c"}]

  PublicRoutes:
    Type: AWS::EC2::RouteTable
    Properties:
      VpcId: !Ref Vpc
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} public"}]
  ToInternet:
    Type: AWS::EC2::Route
    DependsOn: Attachment
    Properties:
      RouteTableId: !Ref PublicRoutes
      DestinationCidrBlock: 0.0.0.0/0
      GatewayId: !Ref Internet
  PrivateRoutes:
    Type: AWS::EC2::RouteTable
    Properties:
      VpcId: !Ref Vpc
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} private a"}]
  PrivateRoutesB:
    Type: AWS::EC2::RouteTable
    Properties:
      VpcId: !Ref Vpc
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} private b"}]
  PrivateRoutesC:
    Type: AWS::EC2::RouteTable
    Properties:
      VpcId: !Ref Vpc
      Tags: [{Key: Name, Value: !Sub "${AWS::StackName} private c"}]
  PublicARoutes:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Properties:
      SubnetId: !Ref PublicA
      RouteTableId: !Ref PublicRoutes
  PublicBRoutes:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Properties:
      SubnetId: !Ref PublicB
      RouteTableId: !Ref PublicRoutes
  PublicCRoutes:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Properties:
      SubnetId: !Ref PublicC
      RouteTableId: !Ref PublicRoutes
  PrivateARoutes:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Properties:
      SubnetId: !Ref PrivateA
      RouteTableId: !Ref PrivateRoutes
  # An update can move these subnets to their route tables, which must already be complete for the running tasks.
  # DependsOn cannot refer to a conditional resource, so Metadata does.
  PrivateBRoutes:
    Type: AWS::EC2::SubnetRouteTableAssociation
    DependsOn: [Tables, Layers]
    Metadata: {Route: !If [WithNat, !Ref ToNatB, none]}
    Properties:
      SubnetId: !Ref PrivateB
      RouteTableId: !Ref PrivateRoutesB
  PrivateCRoutes:
    Type: AWS::EC2::SubnetRouteTableAssociation
    DependsOn: [Tables, Layers]
    Metadata: {Route: !If [WithNat, !Ref ToNatC, none]}
    Properties:
      SubnetId: !Ref PrivateC
      RouteTableId: !Ref PrivateRoutesC

  # Tasks need a NAT gateway to start and to send logs, so each zone has its own. Replacements can then start if a zone fails.
  NatAddress:
    Type: AWS::EC2::EIP
    Condition: WithNat
    DependsOn: Attachment
    Properties:
      Domain: vpc
  NatGateway:
    Type: AWS::EC2::NatGateway
    Condition: WithNat
    Properties:
      SubnetId: !Ref PublicA
      AllocationId: !GetAtt NatAddress.AllocationId
  ToNat:
    Type: AWS::EC2::Route
    Condition: WithNat
    Properties:
      RouteTableId: !Ref PrivateRoutes
      DestinationCidrBlock: 0.0.0.0/0
      NatGatewayId: !Ref NatGateway
  NatAddressB:
    Type: AWS::EC2::EIP
    Condition: WithNat
    DependsOn: Attachment
    Properties:
      Domain: vpc
  NatGatewayB:
    Type: AWS::EC2::NatGateway
    Condition: WithNat
    Properties:
      SubnetId: !Ref PublicB
      AllocationId: !GetAtt NatAddressB.AllocationId
  ToNatB:
    Type: AWS::EC2::Route
    Condition: WithNat
    Properties:
      RouteTableId: !Ref PrivateRoutesB
      DestinationCidrBlock: 0.0.0.0/0
      NatGatewayId: !Ref NatGatewayB
  NatAddressC:
    Type: AWS::EC2::EIP
    Condition: WithNat
    DependsOn: Attachment
    Properties:
      Domain: vpc
  NatGatewayC:
    Type: AWS::EC2::NatGateway
    Condition: WithNat
    Properties:
      SubnetId: !Ref PublicC
      AllocationId: !GetAtt NatAddressC.AllocationId
  ToNatC:
    Type: AWS::EC2::Route
    Condition: WithNat
    Properties:
      RouteTableId: !Ref PrivateRoutesC
      DestinationCidrBlock: 0.0.0.0/0
      NatGatewayId: !Ref NatGatewayC

  # These gateway endpoints are free. They carry the traffic to the journal, and image layers, which ECR stores in S3.
  Tables:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      VpcId: !Ref Vpc
      ServiceName: !Sub com.amazonaws.${AWS::Region}.dynamodb
      RouteTableIds: [!Ref PublicRoutes, !Ref PrivateRoutes, !Ref PrivateRoutesB, !Ref PrivateRoutesC]
  Layers:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      VpcId: !Ref Vpc
      ServiceName: !Sub com.amazonaws.${AWS::Region}.s3
      RouteTableIds: [!Ref PublicRoutes, !Ref PrivateRoutes, !Ref PrivateRoutesB, !Ref PrivateRoutesC]

Outputs:
  Vpc:
    Value: !Ref Vpc
  PublicSubnets:
    Description: Subnets for load balancers
    Value: !Join [",", [!Ref PublicA, !Ref PublicB, !Ref PublicC]]
  TaskSubnets:
    Description: Subnets for tasks
    Value: !If
      - WithNat
      - !Join [",", [!Ref PrivateA, !Ref PrivateB, !Ref PrivateC]]
      - !Join [",", [!Ref PublicA, !Ref PublicB, !Ref PublicC]]
  AssignPublicIp:
    Description: Whether tasks need public addresses to reach the AWS APIs
    Value: !If [WithNat, DISABLED, ENABLED]
