"""Bedrock's own protocol, which the model proxy does not speak."""

import os
from contextlib import suppress

import boto3
from botocore.exceptions import ClientError

import crane


def converse(ticket: str) -> None:
    keys = {"aws_access_key_id": "placeholder", "aws_secret_access_key": "placeholder"}
    client = boto3.client("bedrock-runtime", "us-west-2", endpoint_url=os.environ["PROVIDER"], **keys)
    # Nor does the fake provider.
    with suppress(ClientError):
        client.converse(modelId="desk", messages=[{"role": "user", "content": [{"text": ticket}]}])


def in_step(ticket: str) -> None:
    crane.step(converse)(ticket)
